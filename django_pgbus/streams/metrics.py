"""Metrics for streams and their consumer groups."""

from __future__ import annotations

from typing import Final

from django_pgbus.observability.families import Metric, Readings, Section
from django_pgbus.streams import stats
from django_pgbus.streams.stats import GroupState, StreamState

STREAM: Final = ("stream",)
GROUP: Final = ("stream", "group")

HEAD: Final = Metric("pgbus_stream_head", "Highest position assigned in the stream.", STREAM)
ENTRIES: Final = Metric("pgbus_stream_entries", "Estimated number of entries stored in the stream.", STREAM)
SIZE: Final = Metric("pgbus_stream_size_bytes", "Size of the stream's partitions, including indexes.", STREAM)
OLDEST: Final = Metric(
    "pgbus_stream_oldest_entry_age_seconds", "Age of the oldest entry stored in the stream; 0 if it is empty.", STREAM
)
LAG: Final = Metric(
    "pgbus_stream_group_lag_entries", "Number of stream positions that the consumer group has not finished.", GROUP
)
LAG_SECONDS: Final = Metric(
    "pgbus_stream_group_lag_seconds",
    "Age of the oldest entry that the consumer group has not finished; 0 if there is none.",
    GROUP,
)
LEASES: Final = Metric(
    "pgbus_stream_group_open_leases",
    "Ranges of entries that the consumer group's workers have claimed.",
    GROUP,
    bounded=True,
)
EXCEPTIONS: Final = Metric(
    "pgbus_stream_group_exceptions",
    "Entries that the consumer group will retry, or that wait for an earlier failed entry.",
    GROUP,
    bounded=True,
)
DEAD: Final = Metric(
    "pgbus_stream_group_dead_letters",
    "Entries that the consumer group failed to handle and will not retry.",
    GROUP,
    bounded=True,
)
PAUSED: Final = Metric("pgbus_stream_group_paused", "1 if the consumer group is paused, otherwise 0.", GROUP)
BACKOFF: Final = Metric(
    "pgbus_stream_group_backoff_seconds",
    "Time for which the consumer group has been backing off because its handler raised TryLater; 0 if it is not.",
    GROUP,
)
REFUSING: Final = Metric(
    "pgbus_stream_group_refusing",
    "1 if the consumer group is halted because its cursor does not match the stream, otherwise 0.",
    GROUP,
)


def read(readings: Readings) -> None:
    """Read the metrics of a limited number of streams and consumer groups, in name order, and count those omitted."""
    found = stats.overview(stats.MAX_STREAMS + 1)
    shown, others = found[: stats.MAX_STREAMS], found[stats.MAX_STREAMS :]
    readings.left_out += len(others) + sum(stream.more_groups for stream in shown)
    for stream in shown:
        _stream(readings, stream)
    for name, group in readings.first((stream.name, group) for stream in shown for group in stream.groups):
        _group(readings, group, name, group.name)


def _stream(readings: Readings, stream: StreamState) -> None:
    readings.set(HEAD, stream.head, stream.name)
    readings.set(ENTRIES, stream.entries, stream.name)
    readings.set(SIZE, stream.bytes, stream.name)
    readings.set(OLDEST, stream.oldest_seconds or 0.0, stream.name)


def _group(readings: Readings, group: GroupState, *names: str) -> None:
    readings.set(LAG, group.lag, *names)
    readings.set(LAG_SECONDS, group.lag_seconds or 0.0, *names)
    readings.set(LEASES, group.leases, *names)
    readings.set(EXCEPTIONS, group.ready + group.running, *names)
    readings.set(DEAD, group.dead, *names)
    readings.set(PAUSED, group.paused, *names)
    readings.set(BACKOFF, group.backoff.seconds if group.backoff else 0.0, *names)
    readings.set(REFUSING, group.refusal is not None, *names)


SECTIONS: Final = (
    Section(
        name="streams",
        title="Streams",
        metrics=(HEAD, ENTRIES, SIZE, OLDEST, LAG, LAG_SECONDS, LEASES, EXCEPTIONS, DEAD, PAUSED, BACKOFF, REFUSING),
        read=read,
    ),
)
