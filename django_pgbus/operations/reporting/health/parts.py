"""The statistics from which the problems are found. Each part is read, and may fail, on its own."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from django.utils.translation import gettext_lazy as _

from django_pgbus.brokers import stats as broker_stats
from django_pgbus.brokers.stats import InboxStats, RelayStats
from django_pgbus.events import stats as event_stats
from django_pgbus.events.stats import SubscriptionStats
from django_pgbus.insights.stats import current_rates
from django_pgbus.limits import concurrency_stats
from django_pgbus.limits.concurrency_stats import Parked
from django_pgbus.limits.held_slots import HeldSlots
from django_pgbus.limits.stats import stopped_counts
from django_pgbus.operations.reporting.awaited_code import AwaitedCode, awaited_code
from django_pgbus.operations.reporting.breakers import OpenBreakers, outages
from django_pgbus.operations.reporting.health import (
    database,
    dead_letters,
    locks,
    missing_code,
    queues,
    renames,
    schedules,
)
from django_pgbus.operations.reporting.job_status import Text
from django_pgbus.storage.postgres.shared_reads import read_once
from django_pgbus.storage.postgres.stats import TableStats
from django_pgbus.storage.queues import stats as queue_stats
from django_pgbus.storage.queues.stats import QueueStats
from django_pgbus.storage.releases.lookalikes import Lookalike
from django_pgbus.streams import stats as stream_stats
from django_pgbus.worker import stats as worker_stats
from django_pgbus.worker.stats import WorkerStats


@dataclass(frozen=True, slots=True)
class Part:
    """One statistic. The admin reads it only for a user who may view one of the models named in `pages`."""

    label: Text  # as in "The queues could not be read"
    read: Callable[[], Any]
    pages: tuple[str, ...]


# The parts are read in this order. "queues" comes first, because "slots" and "dead" reuse its result.
# A lambda that only calls its function lets tests replace that function.
PARTS: Final[dict[str, Part]] = {
    "queues": Part(
        _("queues"), lambda: read_once(queue_stats.queues), pages=("queuestate", "message", "delayed", "deadletter")
    ),
    "workers": Part(
        _("workers"),
        lambda: worker_stats.mark_gone(worker_stats.workers()),
        pages=("worker", "queuestate", "streamlog", "subscription"),
    ),
    "slots": Part(_("slots"), queues.slots_of_paused_queues, pages=("queuestate",)),
    "parked": Part(_("parked jobs"), concurrency_stats.parked, pages=("blockedexecution",)),
    "code": Part(_("jobs that wait for new code"), awaited_code, pages=("blockedexecution",)),
    "halted": Part(_("halted keys"), lambda: locks.halted_keys(stopped_counts().halted), pages=("semaphore",)),
    "breakers": Part(_("circuit breakers"), outages, pages=("semaphore",)),
    "stuck": Part(_("stuck locks"), locks.stuck_keys, pages=("semaphore", "uniquenesskey")),
    "dead": Part(_("dead letters"), dead_letters.dead_tasks, pages=("deadletter",)),
    "subscriptions": Part(_("subscriptions"), event_stats.subscriptions, pages=("subscription",)),
    "alarms": Part(_("stream alerts"), stream_stats.alarms, pages=("streamlog",)),
    "relays": Part(_("relays"), broker_stats.relays, pages=("streamlog",)),
    "inboxes": Part(_("inboxes"), broker_stats.inboxes, pages=("inboxstate",)),
    "schedules": Part(_("schedules"), schedules.troubled_schedules, pages=("schedule",)),
    "renames": Part(_("likely renames"), renames.skipped, pages=("worker",)),
    "unknown": Part(_("tasks of waiting jobs"), lambda: missing_code.unknown_tasks(), pages=("message",)),
    "rates": Part(_("queue throughput"), current_rates, pages=("runcount",)),
    "tables": Part(_("tables"), lambda: database.tables(), pages=("worker",)),
    "held": Part(_("open transactions"), lambda: database.long_transactions(0.0), pages=("worker",)),
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Readings:
    """The results of `PARTS`. A field is None if its query has failed, or if the admin's user may not view it."""

    queues: Sequence[QueueStats] | None = None
    workers: Sequence[WorkerStats] | None = None
    held_slots: Mapping[str, HeldSlots] | None = None  # by paused queue
    parked: Mapping[str, Parked] | None = None  # by what the jobs wait for, such as "semaphore" or "feature"
    awaited_code: Sequence[AwaitedCode] | None = None
    halted_keys: locks.HaltedKeys | None = None
    breakers: OpenBreakers | None = None
    stuck_keys: Sequence[locks.StuckKey] | None = None
    dead_tasks: Sequence[dead_letters.DeadTask] | None = None
    subscriptions: Sequence[SubscriptionStats] | None = None
    stream_alarms: stream_stats.Alarms | None = None
    relays: Sequence[RelayStats] | None = None
    inboxes: Sequence[InboxStats] | None = None
    troubled_schedules: Sequence[schedules.TroubledSchedules] | None = None
    likely_renames: Sequence[Lookalike] | None = None
    unknown_tasks: Mapping[str, str] | None = None  # by import path, such as "shop.tasks.removed"
    rates: Mapping[str, float] | None = None  # runs per second, by queue
    tables: Sequence[TableStats] | None = None
    transactions: Sequence[database.OpenTransaction] | None = None

    @classmethod
    def from_parts(cls, results: Mapping[str, Any]) -> Readings:
        """Return the readings, given the result of each part that was read by its name in `PARTS`."""
        return cls(
            queues=results.get("queues"),
            workers=results.get("workers"),
            held_slots=results.get("slots"),
            parked=results.get("parked"),
            awaited_code=results.get("code"),
            halted_keys=results.get("halted"),
            breakers=results.get("breakers"),
            stuck_keys=results.get("stuck"),
            dead_tasks=results.get("dead"),
            subscriptions=results.get("subscriptions"),
            stream_alarms=results.get("alarms"),
            relays=results.get("relays"),
            inboxes=results.get("inboxes"),
            troubled_schedules=results.get("schedules"),
            likely_renames=results.get("renames"),
            unknown_tasks=results.get("unknown"),
            rates=results.get("rates"),
            tables=results.get("tables"),
            transactions=results.get("held"),
        )
