"""The masked log of one job, which the admin, the command line and the MCP tools only render."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final

from django.utils.timezone import localtime
from django.utils.translation import ngettext

from django_pgbus.operations.reporting import formatting
from django_pgbus.operations.reporting.job import JobView
from django_pgbus.operations.reporting.job.steps import all_secrets, step_secrets
from django_pgbus.runtime.joblogs.reading import RunLog, logs_of
from django_pgbus.storage.formats.payload import decode_result
from django_pgbus.tasks.masking import MASK, credentials_in
from django_pgbus.tasks.policy import SensitiveSteps
from django_pgbus.tasks.scrubbing import Scrubber
from django_pgbus.workflows import links

# Each record of a stored log starts with its time, as in "2030-01-31 14:00:00.123Z ".
_RECORD_TIME: Final = re.compile(r"^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{3}Z(?= )", re.MULTILINE)


@dataclass(frozen=True, slots=True, kw_only=True)
class ShownLog:
    """What one run has logged. Several runs can share an attempt. `cut` records were left out of the middle of `text`."""

    attempt: int
    delivery: int
    updated_at: datetime
    cut: int
    text: str = field(repr=False)


def shown_logs(view: JobView) -> list[ShownLog]:
    """Return the logs of a job's runs, latest first."""
    if not (logs := logs_of(view.job.id)):
        return []
    scrub = _scrubber(view)
    return [
        ShownLog(
            attempt=log.attempt, delivery=log.delivery, updated_at=log.updated_at, cut=log.cut, text=scrub(_text(log))
        )
        for log in reversed(logs)
    ]


def in_local_time(text: str) -> str:
    """Convert the time of each record in a log from UTC to the current time zone."""

    def convert(match: re.Match[str]) -> str:
        try:
            return localtime(datetime.fromisoformat(match[0])).replace(tzinfo=None).isoformat(" ", "milliseconds")
        except (ValueError, OverflowError):  # A line of a message only looks like a record.
            return match[0]

    return _RECORD_TIME.sub(convert, text)


def _scrubber(view: JobView) -> Callable[[str], str]:
    """
    Return a function that masks a log again, because a value may have become a secret after it was logged.

    Without the job's code, a log stays as the worker masked it, as a traceback does.
    """
    if not view.code.importable:
        return lambda text: text
    secret_step_values = step_secrets(view.job.id, SensitiveSteps.of(view.code.sensitive))
    secrets = all_secrets(view.secrets, secret_step_values)
    if secrets is None:  # They are unknown, so any part of the log may be one.
        return lambda text: MASK

    result = getattr(view.job, "result", None)
    if result and links.hides_result(view.job.payload):  # The next link of its chain takes it as a sensitive argument.
        secrets.append(decode_result(result))
    return Scrubber([*secrets, *credentials_in(result or "", view.code.readable)])


def _text(log: RunLog) -> str:
    """Join the start and the end of a log, with a line that counts the records that were cut between them."""
    gap = ""
    if log.cut:
        message = ngettext("… %(number)s record left out …", "… %(number)s records left out …", log.cut)
        gap = message % {"number": formatting.number(log.cut)}
    return "\n".join(part for part in (log.head, gap, log.tail) if part)
