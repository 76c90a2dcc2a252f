"""Build the page of signals from the docstring and the comments of `signals.py`."""

from __future__ import annotations

import re

from generators.common import PACKAGE, module_docstring, table

INTRO = """# Signals

{intro}

Import the signals from `django_pgbus.signals`. The log lines go to the `django_pgbus` logger and never contain task
arguments. pgbus also sends Django's `task_enqueued`, `task_started` and `task_finished`. `task_finished` is sent before the
job's outcome is stored. Retrying a dead letter sends no `task_enqueued`, nor does a call merged into a waiting job."""


def page() -> str:
    file = PACKAGE / "signals.py"
    source = file.read_text(encoding="utf-8")
    parts = [INTRO.format(intro=module_docstring(file).split("\n\n", 1)[1])]
    for title, body in re.findall(r"^# --- (.*?) -+\n(.*?)(?=^# ---|\Z)", source, re.MULTILINE | re.DOTALL):
        parts.append(f"## {title}")
        if intro := re.match(r"(# .*\n)+", body):
            parts.append(_comment_text(intro[0]))
        rows = [
            (f"`{name}`", arguments, _comment_text(comment))
            for comment, name, arguments in re.findall(r"((?:# .*\n)+)(\w+) = Signal\(\)  # (.*)", body)
        ]
        assert len(rows) == body.count("Signal()"), f"A signal in {title} lacks its description or its arguments."
        parts.append(table(("Signal", "Arguments", "When"), rows))
    return "\n\n".join(parts)


def _comment_text(comment: str) -> str:
    return " ".join(line.removeprefix("# ") for line in comment.splitlines())
