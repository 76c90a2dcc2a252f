"""Log lines about schedules."""

from __future__ import annotations

from datetime import datetime
from logging import INFO, WARNING
from typing import Any

from django_pgbus import signals
from django_pgbus.runtime.log import log_line, logger, logs_signal, with_traceback

log_line(
    signals.schedule_replaced,
    WARNING,
    "@recurring replaced the run-time schedule %(name)s, which ran %(task)s, because it has the same name.",
)
log_line(
    signals.schedule_not_discovered,
    WARNING,
    "Schedule %(name)s will not fire, because its module was imported after the worker had started. Declare it in an "
    "installed app's tasks.py or schedules.py, or import its module there.",
)


SKIP_REASONS = {
    "missed": "no worker fired the schedule in time",
    "overlap": "one of its jobs is unfinished",
    "not_unique": "another job holds the task's uniqueness key",
    "concurrency_limit": "the task's concurrency limit is reached",
}


@logs_signal(signals.slots_skipped)
def _slots_skipped(*, name: str, reason: str, slot: datetime, count: int | None, **kwargs: Any) -> None:
    # `slot` is the last one that was skipped. `count` is None if there were too many to count.
    slots = "the slot" if count == 1 else f"{count or 'many'} slots up to"
    # Warn only if a scheduled run was missed. A run skipped for another reason is what the schedule's options ask for.
    level = WARNING if reason == "missed" else INFO
    logger.log(level, "Schedule %s skipped %s %s: %s.", name, slots, slot.isoformat(), SKIP_REASONS.get(reason, reason))


@logs_signal(signals.schedule_failed)
def _schedule_failed(*, name: str, task: str, count: int, **kwargs: Any) -> None:
    others = f" (and {count - 1} more)" if count > 1 else ""
    logger.error(
        "Schedule %s%s could not enqueue %s; it will be tried again.", name, others, task, **with_traceback(**kwargs)
    )


@logs_signal(signals.schedule_not_declared)
def _schedule_not_declared(*, name: str, reason: str, **kwargs: Any) -> None:
    logger.error("Schedule %s will not fire. %s", name, reason)


@logs_signal(signals.schedule_rewound)
def _schedule_rewound(*, name: str, count: int, was_due_at: datetime, slot: datetime, **kwargs: Any) -> None:
    logger.warning(
        "Moved schedule %s%s back from %s to %s. The database's clock or the time zone data has changed.",
        name,
        f" (and {count - 1} more)" if count > 1 else "",
        was_due_at.isoformat(),
        slot.isoformat(),
    )


@logs_signal(signals.schedule_paused)
def _schedule_paused(*, name: str, paused: bool, by: str, **kwargs: Any) -> None:
    logger.info("Schedule %s was %s by %s.", name, "paused" if paused else "resumed", by or "code")
