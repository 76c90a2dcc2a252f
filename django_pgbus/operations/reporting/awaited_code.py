"""
Explain which code of another release parked jobs wait for, and for how long. See `storage/jobs/missing_code.py`.

A worker parks a job for a newer worker if it lacks the job's code, or a feature of pgbus. The job's key names its queue and
what is missing. If no running release has the code, the wait has a deadline, after which the job fails.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from django.utils import timezone
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.storage.jobs import blocked_executions, parked_sql
from django_pgbus.storage.postgres.values import from_microseconds
from django_pgbus.storage.queues import requirements
from django_pgbus.storage.queues.stats import MAX_COUNT, Count
from django_pgbus.storage.releases.needs import Need
from django_pgbus.utils.reprs import escaped
from django_pgbus.utils.timezones import aware

MAX_KEYS: Final = 20
STATE: Final = _("waiting for new code")


@dataclass(frozen=True, slots=True, kw_only=True)
class AwaitedCode:
    """The jobs of one queue that wait for the same code. `until` is None while a running release has it."""

    need: Need
    queue: str
    jobs: Count
    oldest_enqueued_at: datetime
    until: datetime | None

    def explain(self) -> str:
        """Return what the jobs wait for, since when and until when."""
        text = ngettext(
            "%(number)s job in queue %(queue)s waits for a worker that has %(code)s. It was enqueued at %(time)s.",
            "%(number)s jobs in queue %(queue)s wait for a worker that has %(code)s. The oldest was enqueued at %(time)s.",
            self.jobs.number,
        )
        text %= {
            "number": self.jobs,
            "queue": self.queue,
            "code": _describe_need(self.need),
            "time": _format_time(self.oldest_enqueued_at),
        }
        return f"{text} {_explain_end_of_wait(self.until)}"


def awaited_code() -> list[AwaitedCode]:
    """Return the code that jobs wait for, the longest wait first. If there is none, this is one query."""
    keys = blocked_executions.awaited_keys(requirements.WAITS_FOR, after="", limit=blocked_executions.MAX_ROWS)
    needs_by_key = {}
    for key in keys:
        if need := Need.from_key(key):  # None if the key names a feature of pgbus instead of code.
            needs_by_key[key] = need
    if not needs_by_key:
        return []

    first_keys = list(needs_by_key)[:MAX_KEYS]
    rows = parked_sql.COUNT_OF_KEYS.rows(waits_for=requirements.WAITS_FOR, keys=first_keys, limit=MAX_COUNT + 1)
    return [_awaited_code(needs_by_key[row.key], row) for row in rows]


def _awaited_code(need: Need, row: Any) -> AwaitedCode:
    queue, _features = requirements.parse_key(row.key)
    return AwaitedCode(
        need=need,
        queue=queue,
        jobs=Count.capped(row.number, MAX_COUNT),
        oldest_enqueued_at=from_microseconds(row.oldest),
        until=need.awaited_until(from_microseconds(row.newest)),  # The newest job is the last to stop waiting.
    )


def without_awaited(parked_jobs: Count, awaited: Sequence[AwaitedCode]) -> Count:
    """
    Subtract the jobs that wait for code (`awaited`) from all that are parked for a newer worker (`parked_jobs`).

    The remaining jobs wait for a feature of pgbus. Return 0 if their number cannot be told.
    """
    # If `awaited` was cut off at a limit, the remaining jobs may wait for code too.
    may_be_incomplete = len(awaited) >= MAX_KEYS or any(code.jobs.more for code in awaited)
    if may_be_incomplete:
        return Count(0)

    remaining_jobs = parked_jobs.number - sum(code.jobs.number for code in awaited)
    return Count(remaining_jobs, more=parked_jobs.more) if remaining_jobs > 0 else Count(0)


def need_of(waits_for: str, key: str) -> Need | None:
    """Return the code that a parked job waits for, or None if it waits for something else."""
    return Need.from_key(key) if waits_for == requirements.WAITS_FOR else None


def explain_job(need: Need, enqueued_at: datetime) -> str:
    """Return why one job waits, and until when."""
    text = gettext("The job waits for a worker that has %(code)s, and uses no attempt.")
    text %= {"code": _describe_need(need)}
    until = need.awaited_until(aware(enqueued_at))
    return f"{text} {_explain_end_of_wait(until)}"


def _describe_need(need: Need) -> str:
    """Name the missing code. A handler's `detail` is set if a worker has the handler, but not for the event's topic."""
    if need.kind == "signature":
        text = gettext("a version of the task %(name)s that accepts the arguments")
    elif need.kind == "handler" and need.detail:
        text = gettext("the handler %(name)s for the topic %(topic)s")
    elif need.kind == "handler":
        text = gettext("the handler %(name)s")
    elif need.kind == "group":
        text = gettext("the consumer group %(name)s")
    elif need.kind == "middleware":
        text = gettext("the middleware %(name)s")
    else:
        text = gettext("the task %(name)s")
    return text % {"name": escaped(need.name), "topic": escaped(need.detail)}


def _explain_end_of_wait(until: datetime | None) -> str:
    if until is None:
        return gettext("A running release has that code, so check that one of its workers serves the queue.")
    deadline = gettext("If no such worker has started by %(time)s, the code counts as removed.")
    deadline %= {"time": _format_time(until)}
    sooner = gettext("Another deploy without that code can end the wait sooner. Jobs fail if their code was removed.")
    return f"{deadline} {sooner}"


def _format_time(at: datetime) -> str:
    return f"{at.astimezone(timezone.get_current_timezone()):%Y-%m-%d %H:%M %Z}"
