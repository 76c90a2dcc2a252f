"""Check how often each handler handled each event, and whether a fault explains each repeated or overlapping run."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import datetime, timedelta
from itertools import zip_longest
from typing import Any, Final, NamedTuple

from tests.processes.support.harness import execute, value
from tools.chaos import event_handlers

PATHS: Final = {
    function.__name__: f"{event_handlers.__name__}.{function.__name__}" for function in event_handlers.HANDLERS
}
IDEMPOTENT: Final = ("idempotent", "both", "limited", "shared")
# Each has a handler, the function that groups its events, and how many runs of a group may be active.
LIMITS: Final = (
    ("limited", event_handlers.key_of, 1),
    ("shared", lambda event: "all shares", event_handlers.TOTAL),
    ("shared", event_handlers.share_of, event_handlers.EACH),
)

# PostgreSQL may still run a statement that a process sent just before it was killed.
LATE: Final = timedelta(seconds=1)

Kill = tuple[int, datetime, datetime]  # process, killed after, killed before


class Ran(NamedTuple):
    """A recorded run. `publication` distinguishes the copies of an event that was published twice."""

    event: Any
    handler: str
    publication: int
    pid: int
    began: datetime
    ended: datetime | None


def noted() -> list[Ran]:
    """Return the recorded runs."""
    return [Ran(*row) for row in execute("SELECT event, handler, publication, pid, began, ended FROM chaos_event_runs")]


def wrong(published: Counter[Any]) -> list[str]:
    """Return each event that a handler handled too often or too rarely. `published` counts each event's publications."""
    found: list[str] = []
    once = Counter(dict.fromkeys(published, 1))
    ledger, archive, done = (
        _by_handler(execute(statement))
        for statement in (
            "SELECT handler, event FROM chaos_event_ledger",
            "SELECT task, event_id FROM pgbus_archive WHERE outcome = 'succeeded' AND topic = 'chaos.happened'",
            # The claims against exact repeats have "@=" and a digest after the handler's name.
            "SELECT handler, event_id FROM pgbus_processed_events WHERE completed_at IS NOT NULL AND handler !~ '@='",
        )
    )
    for name, path in PATHS.items():
        expected = once if name in IDEMPOTENT else published
        found += differences(f"{name}: settled", archive[path], expected)
        if name in {"transactional", "both"}:
            found += differences(f"{name}: in the ledger", ledger[name], expected)
        if name in IDEMPOTENT:
            found += differences(f"{name}: completed", done[path], once)
    if (pending := value("SELECT count(*) FROM pgbus_processed_events WHERE completed_at IS NULL")) > 0:
        found.append(f"{pending} claims are pending")
    skips = value("SELECT coalesce(sum(amount), 0) FROM pgbus_event_counts WHERE status = 'skipped'")
    if skips != (published.total() - len(published)) * len(IDEMPOTENT):
        found.append(f"{skips} skips were counted")
    return found


def _by_handler(rows: Iterable[tuple[str, Any]]) -> dict[str, Counter[Any]]:
    found: dict[str, Counter[Any]] = {}
    for name in (*PATHS, *PATHS.values()):
        found[name] = Counter()
    for handler, event in rows:
        found[handler][event] += 1
    return found


def differences(what: str, got: Counter[Any], expected: Counter[Any]) -> list[str]:
    """Return each event whose count differs from the expected one."""
    return [
        f"{what} {got[event]} times instead of {expected[event]}: {event}"
        for event in got.keys() | expected.keys()
        if got[event] != expected[event]
    ]


def repeats(runs: Iterable[Ran], kills: Sequence[Kill]) -> tuple[dict[str, int], int, list[str]]:
    """
    Return the repeats per handler, the number of repeated runs that had ended, and the repeats without a cause.

    Each publication counts separately, unless the handler is idempotent. A run that is repeated or has no end must have
    been killed, either while it ran or before its outcome was committed, unless it overtook the following run.
    """
    of: dict[tuple[str, Any], list[Ran]] = {}
    for run in sorted(runs, key=lambda run: run.began):
        of.setdefault((run.handler, run.event if run.handler in IDEMPOTENT else run.publication), []).append(run)
    repeated: Counter[str] = Counter()
    with_an_end = 0
    unexplained = []
    for (handler, _), mine in of.items():
        repeated[handler] += len(mine) - 1
        for run, following in zip_longest(mine, mine[1:]):
            if following is None and run.ended is not None:
                continue
            with_an_end += run.ended is not None
            if not (_killed_in(run, kills, following) or _overtook(run, kills, following)):
                unexplained.append(f"{run} was not killed, and is followed by {following}")
    return dict(repeated), with_an_end, unexplained


def over_the_limit(runs: Iterable[Ran], kills: Sequence[Kill]) -> list[str]:
    """
    Return each run that exceeded the limit of its key or its share without a cause.

    A fault may have cost an earlier run its slot, or have held up the later one until it had lost its own.
    """
    in_order = sorted(runs, key=lambda run: run.began)
    return [
        line
        for handler, key_of, allowed in LIMITS
        for line in _excess([run for run in in_order if run.handler == handler], key_of, allowed, kills)
    ]


def _excess(runs: list[Ran], key_of: Callable[[Any], str], allowed: int, kills: Sequence[Kill]) -> Iterator[str]:
    active: dict[str, list[Ran]] = {}
    for run in runs:
        key = key_of(run.event)
        others = [
            other
            for other in active.get(key, [])
            if (other.ended is None or other.ended > run.began) and not _killed_in(other, kills, run)
        ]
        was_held_up = any(pid == run.pid and after <= run.began <= before + LATE for pid, after, before in kills)
        if len(others) >= allowed and not was_held_up:
            yield f"{key}: {run} began beside {others}"
        active[key] = [*others, run]


def _overtook(run: Ran, kills: Sequence[Kill], following: Ran | None) -> bool:
    """Return whether the following run's process was stopped or stalled when `run` began, so its claim may be older."""
    if following is None or run.ended is None:
        return False
    return any(pid == following.pid and after <= run.began <= before for pid, after, before in kills)


def _killed_in(run: Ran, kills: Sequence[Kill], following: Ran | None) -> bool:
    return any(
        pid == run.pid and before + LATE >= run.began and (following is None or after <= following.began)
        for pid, after, before in kills
    )
