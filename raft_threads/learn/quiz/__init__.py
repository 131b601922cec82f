"""A quiz like that of the paper's user study (§9.1). The rules work out every answer.

It may import the folders of `learn` up to `figures`. Read `question.py` first, then a `questions_on_` file.
"""
