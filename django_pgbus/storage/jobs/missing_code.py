"""
Park the jobs whose code this worker lacks, and remember not to take them again.

Such a job is parked under a key that names the missing code, and waits for a newer worker (see
`storage/queues/requirements.py`).

A process does not import the code to see whether it has it, because a slow import would block its claims. It claims some of
the jobs instead. If it cannot run them, it parks them again, and ignores their key for as long as another worker may have
the code.

Each parked job also has a deadline, at which a sweep requeues it.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Final, NamedTuple

from django_pgbus import signals
from django_pgbus.storage.jobs import blocked_executions
from django_pgbus.storage.jobs.constraints import Bound
from django_pgbus.storage.jobs.outcomes import Rescheduled
from django_pgbus.storage.queues import requirements
from django_pgbus.storage.releases.needs import Need

MAX_REMEMBERED_KEYS: Final = 10_000  # bounds the memory that this module's records use


class _MissingCode(NamedTuple):
    """Code that this process lacks, and when the oldest job that it has parked for that code was enqueued."""

    need: Need
    oldest_enqueued_at: datetime


# {key under which this process has parked jobs: the code that it lacked for them}
_missing_by_key: Final[dict[str, _MissingCode]] = {}
# {key: the alternative names of a renamed task or handler that this process has already tried}. See `may_take()`.
_tried_names: Final[dict[str, list[str]]] = {}
_announced: Final[set[tuple[str, str]]] = set()  # each (kind, name) for which `code_awaited` was sent


class _WaitForCode(Bound):
    """A placeholder rule. `ParkRequest` takes `waits_for` and `key` from a rule, but no real rule parks these jobs."""

    waits_for = requirements.WAITS_FOR


def park(outcomes: Sequence[Rescheduled]) -> dict[int, bool]:
    """
    Park jobs whose code, given by `outcome.need`, is missing. Return {job id: whether it was discarded}.

    A job that has a cancel request is archived as discarded instead of being parked. A job whose lease this process has lost
    is left unchanged, and is missing from the result.

    Locks: messages.
    """
    requests = []
    for outcome in outcomes:
        delivery = outcome.delivery
        need = outcome.need
        assert need is not None

        key = need.key(delivery.queue)
        # This process must not take the jobs of this key straight back.
        _remember_missing(key, need, delivery.enqueued_at)

        # If no other worker has taken the job by this Unix time, a sweep requeues it. `claimed_at` is in microseconds, and
        # `outcome.delay` is the longest wait in seconds.
        deadline = delivery.claimed_at / 1e6 + outcome.delay
        rule = _WaitForCode(key=key, name="")
        # The job keeps its delivery number, because being parked is this run's own outcome.
        requests.append(
            blocked_executions.ParkRequest(delivery, rule, limit=None, increments_delivery=False, deadline=deadline)
        )

    results = blocked_executions.park(requests)
    return {id: result.discarded for id, result in results.items()}


def may_take(key: str) -> bool:
    """
    Return whether this process should claim the jobs that are parked under this key.

    It should if it may have their code, or if the wait for another worker that has the code is over.
    """
    missing = _missing_by_key.get(key)

    if missing and missing.need.is_awaited(missing.oldest_enqueued_at):
        # Leave the jobs to another worker, with one exception. Suppose that a release renamed task A to B and was rolled
        # back. This process lacks B, but may be able to run B's jobs as A. So it claims them once more whenever the
        # list of B's other names has changed.
        other_names = missing.need.other_names()
        has_untried_names = bool(other_names) and _tried_names.get(key) != other_names
        if not has_untried_names:
            return False
        _tried_names[key] = other_names

    # The process is about to try the jobs. If it parks them again, `park()` makes a new record.
    _missing_by_key.pop(key, None)
    return True


def forget() -> None:
    """Forget which code this process lacks, so that it tries the parked jobs of every key again."""
    _missing_by_key.clear()
    _tried_names.clear()
    _announced.clear()


def _remember_missing(key: str, need: Need, enqueued_at: datetime) -> None:
    """Record that this process lacks the code `need`, and send `code_awaited` the first time."""
    # Forgetting bounds the memory, and is harmless: the process tries some jobs again, and repeats some signals.
    if len(_missing_by_key) >= MAX_REMEMBERED_KEYS or len(_announced) >= MAX_REMEMBERED_KEYS:
        forget()

    # The wait for another worker is judged by the oldest job of the key.
    if earlier := _missing_by_key.get(key):
        enqueued_at = min(enqueued_at, earlier.oldest_enqueued_at)
    _missing_by_key[key] = _MissingCode(need, enqueued_at)

    # Several keys can name the same code, one for each queue. The signal is sent once for all of them.
    if (need.kind, need.name) not in _announced:
        _announced.add((need.kind, need.name))
        signals.code_awaited.send_robust(sender=None, kind=need.kind, name=need.name)
