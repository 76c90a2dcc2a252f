"""The results of the checks of `pgbus_doctor`, and their JSON format."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import asdict, dataclass
from enum import StrEnum
from typing import Any, Final


class Grade(StrEnum):
    """The severity of a finding."""

    OK = "ok"
    WARN = "warn"
    FAIL = "fail"


@dataclass(frozen=True, slots=True)
class Finding:
    """
    One result of a check.

    `subject` names the check, `text` describes the result, and `remedy` explains how to fix a problem. `where` names
    the affected object, such as a table or a queue.
    """

    grade: Grade
    subject: str
    text: str
    remedy: str = ""
    where: str = ""


Findings = Iterator[Finding]
Check = Callable[[], Findings]

# Version of the `--json` format. Increase it when a key is removed or changes its meaning, but not when a key is added.
FORMAT: Final = 1
ORDER: Final = (Grade.OK, Grade.WARN, Grade.FAIL)


def worst(findings: Iterable[Finding]) -> Grade:
    """Return the most severe grade of the findings, or OK if there are none."""
    return max((finding.grade for finding in findings), key=ORDER.index, default=Grade.OK)


def as_document(findings: list[Finding], **more: Any) -> dict[str, Any]:
    """Return the document that `--json` prints: the most severe grade and the list of findings."""
    return {
        "format": FORMAT,
        **more,
        "grade": worst(findings),
        "findings": [asdict(finding) for finding in findings],
    }


def first_line(error: BaseException) -> str:
    """Return the first line of an error's message, for the text of a finding."""
    return str(error).strip().partition("\n")[0] or repr(error)
