"""The metrics of streams and their consumer groups, which `read()` collects at each scrape."""

from __future__ import annotations

from typing import Final

from django_pgbus.runtime.plugins.families import Metric, Readings, Section
from django_pgbus.streams import stats

STREAM_LABELS: Final = ("stream",)
GROUP_LABELS: Final = ("stream", "group")

OF_STREAMS: Final = (
    Metric(
        "pgbus_stream_head", "Highest position assigned in the stream.", STREAM_LABELS, value=lambda stream: stream.head
    ),
    Metric(
        "pgbus_stream_entries",
        "Estimated number of entries stored in the stream.",
        STREAM_LABELS,
        value=lambda stream: stream.entries,
    ),
    Metric(
        "pgbus_stream_size_bytes",
        "Size of the stream's partitions, including indexes.",
        STREAM_LABELS,
        value=lambda stream: stream.bytes,
    ),
    Metric(
        "pgbus_stream_oldest_entry_age_seconds",
        "Age of the oldest entry stored in the stream; 0 if it is empty.",
        STREAM_LABELS,
        value=lambda stream: stream.oldest_seconds or 0.0,
    ),
)
OF_GROUPS: Final = (
    Metric(
        "pgbus_stream_group_lag_entries",
        "Number of stream positions that the consumer group has not finished.",
        GROUP_LABELS,
        value=lambda group: group.lag,
    ),
    Metric(
        "pgbus_stream_group_lag_seconds",
        "Age of the oldest entry that the consumer group has not finished; 0 if there is none.",
        GROUP_LABELS,
        value=lambda group: group.lag_seconds or 0.0,
    ),
    Metric(
        "pgbus_stream_group_open_leases",
        "Ranges of entries that the consumer group's workers have claimed or handed back.",
        GROUP_LABELS,
        bounded=True,
        value=lambda group: group.leases,
    ),
    Metric(
        "pgbus_stream_group_exceptions",
        "Entries that the consumer group will retry, that are snoozed, or that wait for an earlier entry.",
        GROUP_LABELS,
        bounded=True,
        value=lambda group: group.ready + group.running,  # the retry entries that wait, and those that are claimed
    ),
    Metric(
        "pgbus_stream_group_dead_letters",
        "Entries that the consumer group failed to handle and will not retry.",
        GROUP_LABELS,
        bounded=True,
        value=lambda group: group.dead,
    ),
    Metric(
        "pgbus_stream_group_halted_keys",
        "Keys of the consumer group whose later entries wait for a dead letter.",
        GROUP_LABELS,
        bounded=True,
        value=lambda group: group.halted_keys.count if group.halted_keys else 0,
    ),
    Metric(
        "pgbus_stream_group_stalled",
        "1 if the consumer group makes no progress, or has a hanging call or an entry that keeps failing, otherwise 0.",
        GROUP_LABELS,
        value=lambda group: group.stall is not None,
    ),
    Metric(
        "pgbus_stream_group_paused",
        "1 if the consumer group is paused, otherwise 0.",
        GROUP_LABELS,
        value=lambda group: group.paused,
    ),
    Metric(
        "pgbus_stream_group_backoff_seconds",
        "Time for which the consumer group has been backing off, for example after TryLater; 0 if it is not.",
        GROUP_LABELS,
        value=lambda group: group.backoff.seconds if group.backoff else 0.0,
    ),
    Metric(
        "pgbus_stream_group_refusing",
        "1 if the consumer group is halted because its cursor does not match the stream, otherwise 0.",
        GROUP_LABELS,
        value=lambda group: group.halt_reason is not None,
    ),
)


def read(readings: Readings) -> None:
    """Read the metrics of a limited number of streams and consumer groups, in name order, and count those omitted."""
    # One stream more than the limit shows whether there are others. No metric needs the groups' `unhandled`.
    streams = stats.overview(stats.MAX_STREAMS + 1, count_unhandled=False)
    shown = streams[: stats.MAX_STREAMS]

    # We do not know how much is omitted, so further streams count as one, and so do the further groups of each stream.
    readings.left_out += len(streams) - len(shown)
    readings.left_out += sum(1 for stream in shown if stream.more_groups)

    for stream in shown:
        readings.set_each(OF_STREAMS, stream, stream.name)

    # The limit applies to the groups of all streams together.
    all_groups = ((stream.name, group) for stream in shown for group in stream.groups)
    for stream_name, group in readings.first(all_groups):
        readings.set_each(OF_GROUPS, group, stream_name, group.name)


SECTIONS: Final = (
    Section(
        name="streams",
        title="Streams",
        metrics=OF_STREAMS + OF_GROUPS,
        read=read,
    ),
)
