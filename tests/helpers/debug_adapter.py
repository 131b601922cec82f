"""Drives debugpy, the debugger of VS Code, as VS Code does: through the Debug Adapter Protocol."""

import itertools
import json
import subprocess
import sys
from pathlib import Path

from processes import ROOT


class Session:
    """One run of an entry of launch.json, with `changes`, in `folder`. A context manager that ends it."""

    def __init__(self, entry, folder=ROOT, **changes):
        text = (ROOT / ".vscode" / "launch.json").read_text("utf-8").replace("${workspaceFolder}", folder.as_posix())
        (chosen,) = (each for each in json.loads(text)["configurations"] if each["name"] == entry)
        self._entry = {**chosen, "console": "internalConsole", "cwd": str(folder), **changes}
        self.exit_code = None
        command = [sys.executable, "-m", "debugpy.adapter"]
        self._adapter = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self._numbers = itertools.count(1)
        self._unread = []

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        self._ask("disconnect", terminateDebuggee=True)
        self._adapter.communicate()

    def run_to(self, file, text):
        """Start the program with a breakpoint at the first line of `file` that has `text`."""
        line = next(number for number, each in enumerate(file.read_text("utf-8").splitlines(), 1) if text in each)
        return self._start("setBreakpoints", source={"path": str(file)}, breakpoints=[{"line": line}])

    def run_with_boxes(self, *boxes):
        """Start the program with these boxes for exceptions ticked. Return the call stack at the first stop."""
        return self._start("setExceptionBreakpoints", filters=boxes)

    def step_into(self):
        """Press F11. Return the call stack, the innermost first: for each frame, its file, function and line."""
        self._ask("stepIn", threadId=self._thread)
        return self._stack()

    def _start(self, command, **arguments):
        self._ask("initialize", adapterID="debugpy", pathFormat="path", linesStartAt1=True)
        self._send("launch", **self._entry)
        self._wait_for("event", "initialized")
        self._ask(command, **arguments)
        self._ask("configurationDone")
        return self._stack()

    def _stack(self):
        """Return the call stack at the next stop. It is empty if the program ends first."""
        event = self._wait_for("event", "stopped", "exited")
        if "exitCode" in event:
            self.exit_code = event["exitCode"]
            return []
        self._thread = event["threadId"]
        frames = self._ask("stackTrace", threadId=self._thread)["stackFrames"]
        return [(Path(each["source"]["path"]), each["name"], each["line"]) for each in frames]

    def _ask(self, command, **arguments):
        return self._wait_for("request_seq", self._send(command, **arguments))

    def _send(self, command, **arguments):
        number = next(self._numbers)
        body = json.dumps({"seq": number, "type": "request", "command": command, "arguments": arguments}).encode()
        self._adapter.stdin.write(b"Content-Length: %d\r\n\r\n%s" % (len(body), body))
        self._adapter.stdin.flush()
        return number

    def _wait_for(self, field, *values):
        while True:
            for message in self._unread:
                if message.get(field) in values:
                    self._unread.remove(message)
                    return message.get("body")
            length = int(self._adapter.stdout.readline().split()[1])
            self._adapter.stdout.readline()
            self._unread.append(json.loads(self._adapter.stdout.read(length)))
