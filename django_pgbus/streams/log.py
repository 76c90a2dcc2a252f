"""Log lines about streams and consumer groups."""

from __future__ import annotations

from typing import Any

from django_pgbus import signals
from django_pgbus.log import logger, logs_signal, with_traceback


@logs_signal(signals.stream_created)
def _stream_created(*, stream: str, **kwargs: Any) -> None:
    logger.info("Created stream %s.", stream)


@logs_signal(signals.partitions_made)
def _partitions_made(*, stream: str, count: int, **kwargs: Any) -> None:
    logger.info("Created %d partitions for stream %s.", count, stream)


@logs_signal(signals.partitions_dropped)
def _partitions_dropped(*, stream: str, count: int, **kwargs: Any) -> None:
    logger.info("Dropped %d partitions of stream %s that were past their retention.", count, stream)


@logs_signal(signals.group_created)
def _group_created(*, stream: str, group: str, position: int, **kwargs: Any) -> None:
    logger.info("Created consumer group %s/%s, starting after position %d.", stream, group, position)


@logs_signal(signals.groups_followed)
def _groups_followed(*, groups: str, **kwargs: Any) -> None:
    logger.info("Running consumer groups: %s.", groups)


@logs_signal(signals.groups_unknown)
def _groups_unknown(*, pattern: str, known: Any, **kwargs: Any) -> None:
    logger.warning(
        "--streams %s matches no declared consumer group. Declared groups: %s.", pattern, ", ".join(known) or "none"
    )


@logs_signal(signals.group_paused)
def _group_paused(*, stream: str, group: str, paused: bool, by: str, **kwargs: Any) -> None:
    logger.info("Consumer group %s/%s was %s by %s.", stream, group, "paused" if paused else "resumed", by or "code")


@logs_signal(signals.group_rewound)
def _group_rewound(*, stream: str, group: str, position: int, positions: int, by: str, **kwargs: Any) -> None:
    logger.warning(
        "Consumer group %s/%s was rewound to position %d by %s; %d positions will be handled again.",
        *(stream, group, position, by or "code", positions),
    )


@logs_signal(signals.group_backoff_started)
def _group_backoff_started(*, stream: str, group: str, reason: str, delay: float, **kwargs: Any) -> None:
    logger.warning(
        "Consumer group %s/%s is backing off because its handler raised TryLater (%s). Next try in %.1f s.",
        *(stream, group, reason or "no reason given", delay),
    )


@logs_signal(signals.group_backoff_ended)
def _group_backoff_ended(*, stream: str, group: str, seconds: float, **kwargs: Any) -> None:
    logger.info("Consumer group %s/%s stopped backing off after %.1f s.", stream, group, seconds)


@logs_signal(signals.group_refused)
def _group_refused(*, stream: str, group: str, reason: str, **kwargs: Any) -> None:
    logger.error("Consumer group %s/%s is halted: %s", stream, group, reason)


@logs_signal(signals.group_accepted)
def _group_accepted(*, stream: str, group: str, **kwargs: Any) -> None:
    logger.info("Consumer group %s/%s is no longer halted.", stream, group)


@logs_signal(signals.cursor_repaired)
def _cursor_repaired(*, stream: str, group: str, claimed: int, committed: int, **kwargs: Any) -> None:
    logger.warning(
        "Repaired the cursor of %s/%s to match the stream: claimed up to %d, committed up to %d.",
        *(stream, group, claimed, committed),
    )


@logs_signal(signals.range_handled)
def _range_handled(*, stream: str, group: str, entries: int, failed: int, seconds: float, **kwargs: Any) -> None:
    logger.debug("%s/%s: handled %d entries in %.3f s, %d failed.", stream, group, entries, seconds, failed)


@logs_signal(signals.range_lost)
def _range_lost(*, stream: str, group: str, low: int, high: int, **kwargs: Any) -> None:
    logger.warning(
        "%s/%s: lost the lease on entries %d-%d; this worker did not commit them.", stream, group, low + 1, high
    )


@logs_signal(signals.range_reclaimed)
def _range_reclaimed(*, stream: str, group: str, low: int, high: int, reclaims: int, **kwargs: Any) -> None:
    logger.warning(
        "%s/%s: reclaimed entries %d-%d (reclaim %d); the previous worker exited or missed its heartbeats.",
        *(stream, group, low + 1, high, reclaims),
    )


@logs_signal(signals.range_taken_apart)
def _range_taken_apart(*, stream: str, group: str, low: int, high: int, count: int, **kwargs: Any) -> None:
    logger.error(
        "%s/%s: workers crashed repeatedly on entries %d-%d; retrying these %d entries one at a time.",
        *(stream, group, low + 1, high, count),
    )


@logs_signal(signals.entry_failed)
def _entry_failed(*, stream: str, group: str, position: int, exception: str, delay: float, **kwargs: Any) -> None:
    logger.warning(
        "%s/%s: entry %d failed with %s. Next attempt in %.1f s.",
        stream,
        group,
        position,
        exception,
        delay,
        **with_traceback(**kwargs),
    )


@logs_signal(signals.entry_dead_lettered)
def _entry_dead_lettered(*, stream: str, group: str, position: int, exception: str, **kwargs: Any) -> None:
    from django_pgbus.tasks.execution import reporting

    with reporting.reported_once(kwargs.get("exc_info"), {"stream": stream, "group": group, "position": position}):
        logger.error(
            "%s/%s: entry %d failed with %s and was dead-lettered.",
            stream,
            group,
            position,
            exception,
            **with_traceback(**kwargs),
        )


@logs_signal(signals.entries_redriven)
def _entries_redriven(*, count: int, by: str, **kwargs: Any) -> None:
    logger.info("%d dead-lettered stream entries were redriven by %s.", count, by or "code")


@logs_signal(signals.entries_discarded)
def _entries_discarded(*, count: int, by: str, **kwargs: Any) -> None:
    logger.info("%d failed stream entries were discarded by %s.", count, by or "code")


@logs_signal(signals.route_broken)
def _route_broken(*, handler: str, position: int, exception: BaseException, **kwargs: Any) -> None:
    logger.error(
        "The route_to function of %s failed; entry %d goes to the queue @unrouted.",
        handler,
        position,
        exc_info=exception,
    )


@logs_signal(signals.key_broken)
def _key_broken(*, handler: str, position: int, exception: BaseException, **kwargs: Any) -> None:
    logger.error("The key function of %s failed for entry %d.", handler, position, exc_info=exception)
