"""Run `manage.py pgbus` in the test's process."""

from __future__ import annotations

import io
import json
from typing import Any, NamedTuple

from django.core.management import CommandError, call_command

from tests.support import queueing


class Ran(NamedTuple):
    code: int
    out: str
    err: str


class Screen(io.StringIO):
    """Stands for the output of a terminal, as opposed to a pipe."""

    def isatty(self):
        return True


class Keyboard(Screen):
    """Stands for a user who types `answer` at a prompt. `meanwhile` runs between the question and the answer."""

    def __init__(self, answer, meanwhile=lambda: None):
        super().__init__(answer)
        self.meanwhile = meanwhile

    def readline(self, *args):
        self.meanwhile()
        return super().readline(*args)


def pgbus(*args: Any, stream=io.StringIO, **options: Any) -> Ran:
    out, err = stream(), stream()
    try:
        call_command("pgbus", *map(str, args), stdout=out, stderr=err, **options)
    except CommandError as error:
        return Ran(error.returncode, out.getvalue(), err.getvalue() + str(error))
    return Ran(0, out.getvalue(), err.getvalue())


def document(*args: Any, code: int = 0, **options: Any) -> Any:
    ran = pgbus(*args, "--json", **options)
    assert ran.code == code, ran
    return json.loads(ran.out)


def listed(*args: Any) -> list[int]:
    return [job["id"] for job in document("jobs", *args)["jobs"]]


def dead(task: Any, *args: Any) -> int:
    """Return the id of a new dead letter. No other job may be ready in the default queue."""
    id = int(task.enqueue(*args).id)
    queueing.dead_letter(queueing.claim_one())
    return id


def fields(value):
    if isinstance(value, list):
        return {name for item in value for name in fields(item)}
    if not isinstance(value, dict) or set(value) in ({"number", "more"}, {"args", "kwargs"}):
        return set()
    return set(value) | fields(list(value.values()))
