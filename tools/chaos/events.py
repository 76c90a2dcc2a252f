"""Events in the chaos run: six handlers, and some events that are published twice."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import Any, Final

from django_pgbus.events import subscriptions
from django_pgbus.events.handlers import handlers
from tests.processes.support.harness import execute
from tools.chaos import event_checks, event_handlers
from tools.chaos.causes import FREEZES, KILLS, STOPS, Causes

# A handler does not know its delivery number, so any fault that can cost a lease excuses a repeated run.
REPEATS: Final = KILLS | STOPS | FREEZES | {"stall", "stall_and_reset"}
CREATE: Final = (
    event_handlers.CREATE
    + "CREATE TABLE chaos_published (event uuid NOT NULL, publication int GENERATED ALWAYS AS IDENTITY);"
)
PUBLISHED: Final = "INSERT INTO chaos_published (event) SELECT unnest(%s::uuid[]) RETURNING publication"


def declare() -> None:
    """Create the tables and the subscriptions."""
    execute(CREATE)
    subscriptions.declare(handlers[path] for path in event_checks.PATHS.values())


def check(causes: Causes) -> dict[str, list[str]]:
    """
    Return the violations by check.

    `events` fails if a handler did not finish a published event as often as it should, and `event-effects` if a
    transactional handler did not take effect that often. `event-claims` fails if a run was repeated without a cause,
    and `event-limit` if a handler had more runs at once than its limit or a share of it allows.
    """
    published = Counter(event for (event,) in execute("SELECT event FROM chaos_published"))
    kills = causes.kills(REPEATS)
    runs = event_checks.noted()
    _, _, unexplained = event_checks.repeats(runs, kills)
    ledger, others = [], []
    for line in event_checks.wrong(published):
        (ledger if "in the ledger" in line else others).append(line)
    return {
        "events": others,
        "event-effects": ledger,
        "event-claims": unexplained,
        "event-limit": event_checks.over_the_limit(runs, kills),
    }


def workload() -> dict[str, int]:
    """Return how many were published and run."""
    rows: Iterable[tuple[Any, ...]] = execute(
        "SELECT (SELECT count(*) FROM chaos_published), (SELECT count(DISTINCT event) FROM chaos_published),"
        " (SELECT count(*) FROM chaos_event_runs), (SELECT count(*) FROM chaos_event_ledger),"
        " (SELECT coalesce(sum(amount), 0)::int FROM pgbus_event_counts WHERE status = 'skipped')"
    )
    ((published, events, runs, ledger, skipped),) = rows
    return {"published": published, "sent": events, "runs": runs, "effects": ledger, "skipped": skipped}
