"""Puts data into a web page so that it stays data, whatever text it contains."""

import json
from typing import Any


def json_for_script(value: Any) -> str:
    """Return `value` as JSON for a <script> element.

    No "<" may remain: "</script" would end the element, and after "<!--<script" the real end tag would not.
    """
    return json.dumps(value, separators=(",", ":")).replace("<", "\\u003c")
