"""
The check of `pgbus_doctor` for streams, and `--repair-cursor`, which restarts a halted consumer group.

`check()` compares what this code declares (the registries `streams` and `consumers`) with what the database stores and
which workers are running. A group is halted if its cursor does not match its stream, for example after a restore.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Any, Final

from django.utils.translation import override

from django_pgbus.brokers.remote import GROUP as RELAY_GROUP
from django_pgbus.brokers.remote import is_outbox
from django_pgbus.exceptions import StreamDoesNotExist
from django_pgbus.operations.reporting.health import age
from django_pgbus.operations.reporting.job_status import SystemSnapshot, read_snapshot
from django_pgbus.operations.reporting.streams import describe_dropped, explain_blockers
from django_pgbus.runtime.plugins.findings import Finding, Grade
from django_pgbus.storage.queues.stats import Count
from django_pgbus.streams import declarations, group_sql, groups, logs, logs_sql, partitions, range_sql, sql, stats
from django_pgbus.streams.consumers import consumers
from django_pgbus.streams.stalls import StallCause
from django_pgbus.streams.stats import GroupState, StreamState
from django_pgbus.streams.stream import streams
from django_pgbus.tasks.lookup import autodiscover
from django_pgbus.utils.reprs import first_few

MAX_CHECKED_STREAMS: Final = 200
MAX_LISTED_NAMES: Final = 5
REPORT_DROPPED_FOR: Final = timedelta(days=7)
STALL_REMEDIES: Final = {
    StallCause.FAILING_ENTRY: "The stream's admin page leads to the entry and its traceback.",
    StallCause.OPEN_TRANSACTION: "End that transaction. To keep such waits short, append to streams just before committing.",
    StallCause.PREPARED_TRANSACTION: "End it with COMMIT PREPARED or ROLLBACK PREPARED.",
}


def check() -> Iterator[Finding]:
    """Check for problems that stop consumer groups or keep old stream entries from being deleted."""
    # Import the modules that declare streams and consumers. Import errors are left to the system checks.
    autodiscover(send_signal=False)
    stored_streams = stats.overview(MAX_CHECKED_STREAMS)
    snapshot = read_snapshot()

    findings = [
        *_missing_streams(stored_streams),
        *_damaged_tables(),
        *_missing_partitions(),
        *_publications(),
        *_halted_groups(stored_streams),
        *_inactive_groups(stored_streams, snapshot),
        *_stalled_groups(stored_streams, snapshot),
        *_groups_never_run(stored_streams, snapshot),
        *_undeclared_streams(),
        *_groups_holding_back_retention(stored_streams),
        *_dropped_entries(stored_streams),
    ]
    yield from findings

    if not any(finding.grade is Grade.FAIL for finding in findings):
        yield _summary(stored_streams)


def _summary(stored_streams: list[StreamState]) -> Finding:
    stored_groups = _groups_of(stored_streams)
    text = f"{len(stored_streams)} stream(s), {len(stored_groups)} group(s)"
    if stored_groups:
        slowest = max(stored_groups, key=lambda group: group.unhandled.number)
        text += f", the slowest {_entries_behind(slowest)}"
    return Finding(Grade.OK, "streams", text)


def _format_time(moment: datetime) -> str:
    return moment.isoformat(timespec="seconds")


def _groups_of(stored_streams: list[StreamState]) -> list[GroupState]:
    return [group for stream in stored_streams for group in stream.groups]


def _missing_streams(stored_streams: list[StreamState]) -> Iterator[Finding]:
    # If the list was cut off at the limit, a stream that is not in it may exist all the same.
    if len(stored_streams) < MAX_CHECKED_STREAMS:
        stored_names = {stream.name for stream in stored_streams}
        for name in sorted(set(streams) - stored_names):
            yield Finding(
                Grade.FAIL,
                "streams",
                f"{name} is declared in code but does not exist in the database: appending to it fails",
                "Run `manage.py migrate`, or call the stream's ensure() method.",
                where=name,
            )


def _damaged_tables() -> Iterator[Finding]:
    """Report streams whose table or sequence was changed so that consumer groups cannot rely on it."""
    for name, faults in logs.faults().items():
        for fault in faults:
            yield Finding(
                Grade.FAIL,
                "streams",
                fault.removesuffix("."),
                "Restore it. Until then, the consumer groups of this stream handle no entries.",
                where=name,
            )


def _missing_partitions() -> Iterator[Finding]:
    """Report streams that lack the partitions which workers create in advance for the next entries."""
    for row in logs_sql.PARTITION_HEADROOM.rows():
        # Partition n starts at position n * `partition_size`. A stream's table is named after the stream's id.
        if missing_numbers := partitions.missing_spares(row):
            first_position = missing_numbers[0] * row.partition_size
            yield Finding(
                Grade.WARN,
                "streams",
                f"pgbus_stream_{row.id} lacks {len(missing_numbers)} of its next partitions, the first from "
                f"{first_position:,}: an append will have to create it",
                "Workers create upcoming partitions every ten seconds. Check that a worker is running and that "
                "no transaction has locked the table.",
                where=f"pgbus_stream_{row.id}",
            )


def _publications() -> Iterator[Finding]:
    """Report publications of streams. Logical replication does not create new partitions on the subscriber."""
    for row in logs_sql.PUBLICATIONS.rows():
        names = first_few(row.streams, MAX_LISTED_NAMES)
        if row.is_via_root:
            # The publication has `publish_via_partition_root`, which is half of the remedy below. The other half is on
            # the subscriber, which this database cannot see.
            yield Finding(
                Grade.OK,
                "streams",
                f"the publication {row.name} publishes {names} through the parent table; whether its subscribers have "
                "a partition for new entries was not checked",
            )
        else:
            yield Finding(
                Grade.WARN,
                "streams",
                f"the publication {row.name} will include the new partitions of {names}: a subscriber that lacks one "
                "stops applying changes to every table",
                "Publish only the tables that you need, or set publish_via_partition_root and give the subscriber a "
                'DEFAULT partition. Follow "Logical replication" in the streams reference, so that no entry is skipped.',
                where=row.name,
            )


def _halted_groups(stored_streams: list[StreamState]) -> Iterator[Finding]:
    """Report the groups that are halted, by the same query and test as a worker uses."""
    names = {
        group.id: f"{stream.name}/{group.name}"
        for stream in stored_streams
        for group in stream.groups
        if group.has_cursor
    }
    for row in _read_cursors(list(names)):
        name = names[row.id]
        if reason := groups.halt_reason(name, row):
            # The reason's first sentence states the problem, and the rest the remedy.
            problem, _, remedy = reason.partition(". ")
            yield Finding(Grade.FAIL, "streams", f"{name} is halted: {problem}", remedy, where=name)


def _read_cursors(group_ids: list[int]) -> list[Any]:
    """Return a row for each of these groups that has a cursor, as input for `groups.halt_reason()`."""
    # A cursor is only valid in the PostgreSQL cluster in which it was written.
    cluster_id = str(sql.SESSION.row().system)
    return groups.probe(group_ids, cluster_id)


def _inactive_groups(stored_streams: list[StreamState], snapshot: SystemSnapshot) -> Iterator[Finding]:
    """Report consumer groups that are not declared in code, have no worker, or back off."""
    never_run_names = _migrated_but_never_run()
    for stream in stored_streams:
        if stream.more_groups:
            yield Finding(
                Grade.OK,
                "streams",
                f"{stream.name} has more than {len(stream.groups)} groups; the others were not checked",
            )

        for group in stream.groups:
            was_never_run = f"{stream.name}/{group.name}" in never_run_names
            if finding := _why_inactive(stream.name, group, snapshot, was_never_run=was_never_run):
                yield finding


def _why_inactive(
    stream_name: str, group: GroupState, snapshot: SystemSnapshot, *, was_never_run: bool
) -> Finding | None:
    """Return the first reason why a stored group handles no entries, or None if there is nothing to report here."""
    name = f"{stream_name}/{group.name}"
    if (stream_name, group.name) not in consumers:
        return Finding(
            Grade.WARN,
            "streams",
            f"{name} exists in the database, but this code does not declare it",
            _undeclared_remedy(stream_name, group, was_never_run=was_never_run),
            where=name,
        )

    # `pgbus status`, `_groups_never_run()` and `_halted_groups()` report these.
    if group.paused or was_never_run or group.halt_reason is not None:
        return None

    # A stalled group has work to do even if no unhandled entries are counted for it.
    has_work = bool(group.unhandled) or group.stall is not None
    if has_work and not _has_worker(name, snapshot):
        return Finding(
            Grade.FAIL,
            "streams",
            f"{name} is {_entries_behind(group)}, and no running worker consumes it",
            f"Start one: manage.py runworker --streams {name}",
            where=name,
        )

    if group.backoff is not None:
        return Finding(
            Grade.WARN,
            "streams",
            f"{name} has been backing off for {group.backoff.seconds:.0f} s, {_entries_behind(group)}: "
            f"{group.backoff.reason or 'its handler raised TryLater'}",
            "Restore the service that its handler needs. The group then continues by itself.",
            where=name,
        )
    return None


def _has_worker(name: str, snapshot: SystemSnapshot) -> bool:
    return any(worker.runs(name) for worker in snapshot.workers)


def _undeclared_remedy(stream_name: str, group: GroupState, *, was_never_run: bool) -> str:
    """Return the advice for a stored group that this code does not declare, with the Python code that deletes it."""
    delete = f"ConsumerGroup.objects.get(stream__name={stream_name!r}, name={group.name!r}).delete()"
    loss = _loss_if_deleted(group)

    # Remote jobs wait in an internal stream, the outbox. Its relay is declared by the settings, and not by a handler.
    if group.name == RELAY_GROUP and is_outbox(stream_name):
        return (
            "This group sends remote jobs. Restore PGBUS['REMOTES'] and its broker, and run a worker until all jobs are "
            f"sent. Delete the group only if you no longer need it, which abandons {loss}: {delete}"
        )
    if was_never_run:
        return (
            "`migrate` created the group, but no worker has run it. Unless another service declares it, it stops holding "
            f"back retention {declarations.MAX_AWAITED.days} days later. Deleting it abandons {loss}: {delete}"
        )
    return (
        "If no other service declares the group, restore its handler or delete it, because entries it has not handled "
        f"are never removed. Deleting it abandons {loss}: {delete}"
    )


def _entries_behind(group: GroupState) -> str:
    noun = "entry" if group.unhandled == Count(1) else "entries"
    return f"{group.unhandled} {noun} behind"


def _loss_if_deleted(group: GroupState) -> str:
    """Return the end of the sentence "Deleting the group abandons ...", such as "3 unhandled entries"."""
    noun = "entry" if group.unhandled == Count(1) else "entries"
    loss = f"{group.unhandled or 'no'} unhandled {noun}"

    retry_entries = group.ready.number + group.running.number
    if group.dead.number or retry_entries:
        loss += ", and discards its dead and retrying entries"
    return loss


def _groups_never_run(stored_streams: list[StreamState], snapshot: SystemSnapshot) -> Iterator[Finding]:
    """Report declared consumer groups that have no database row, or only the one that `migrate` created."""
    # A group whose stream is missing too is left to `_missing_streams()`.
    stream_names = {stream.name for stream in stored_streams}
    declared = sorted((stream, group) for stream, group in consumers if stream in stream_names)
    if not declared:
        return

    stored_pairs = groups.stored(declared)
    never_run_names = _migrated_but_never_run()
    for stream, group in declared:
        name = f"{stream}/{group}"
        was_never_run = (stream, group) not in stored_pairs or name in never_run_names
        if was_never_run and not _has_worker(name, snapshot):
            yield Finding(
                Grade.WARN,
                "streams",
                f"{name} is declared, but no worker has ever run it",
                f"Start one: manage.py runworker --streams {name}",
                where=name,
            )


def _undeclared_streams() -> Iterator[Finding]:
    """
    Report streams that have a consumer but no `Stream(...)` declaration.

    `migrate` and workers create such streams too, so a misspelled name would silently read from an empty stream.
    """
    for name, declared in sorted(streams.items()):
        readers = ", ".join(consumer.name for _, consumer in sorted(consumers.items()) if consumer.stream == name)
        # The registry also has an entry for a stream that only a consumer names. That entry has no `Stream` object.
        if readers and not declared.has_stream_object:
            yield Finding(
                Grade.WARN,
                "streams",
                f'{name} is read by {readers}, but this code has no Stream("{name}")',
                "Correct the name, or declare the stream in an app's streams or handlers module. Ignore this "
                "if another service declares it.",
                where=name,
            )


def _migrated_but_never_run() -> set[str]:
    """Return the groups that `migrate` has created, however recently, and that no worker has run, as STREAM/GROUP."""
    return {row.name for row in group_sql.AWAITED_GROUPS.rows(age=timedelta(0))}


def _stalled_groups(stored_streams: list[StreamState], snapshot: SystemSnapshot) -> Iterator[Finding]:
    """Explain the stalls that `pgbus status` reports. A group without a worker already has a finding."""
    for group in _groups_of(stored_streams):
        if group.stall is None or group.stall.cause is StallCause.NO_WORKER:
            continue

        # The admin shows the same sentences in the user's language. The doctor writes only English.
        with override(None):
            text = " ".join(explain_blockers(group, snapshot, _format_time, age))
        if group.lag_seconds is not None:
            text += f" The group is {_entries_behind(group)}, the oldest entry has waited {age(group.lag_seconds)}."

        remedy = STALL_REMEDIES.get(group.stall.cause, 'See "Stalled groups" in the streams reference.')
        yield Finding(Grade.WARN, "streams", text.removesuffix("."), remedy, where=group.stall.name)


def _dropped_entries(stored_streams: list[StreamState]) -> Iterator[Finding]:
    """Report groups that have recently lost unhandled entries to retention."""
    for stream in stored_streams:
        for group in stream.groups:
            if group.dropped_at is None or stream.now - group.dropped_at > REPORT_DROPPED_FOR:
                continue

            name = f"{stream.name}/{group.name}"
            with override(None):
                text = f"{name}: {describe_dropped(group, _format_time)}"
            remedy = (
                "To lose no more, let the group catch up, or choose Keep unhandled entries on the stream's admin page."
            )
            yield Finding(Grade.WARN, "streams", text.removesuffix("."), remedy, where=name)


def _groups_holding_back_retention(stored_streams: list[StreamState]) -> Iterator[Finding]:
    """Report groups that are so far behind that their stream cannot remove expired entries. `pinned_by` lists them."""
    if not any(stream.pinned_by for stream in stored_streams):  # This usually saves the query below.
        return

    # Retention does not wait for a group that a failed deploy created long ago, and that no worker has ever run.
    abandoned_ids = declarations.abandoned_groups()
    for stream in stored_streams:
        for group in stream.pinned_by:
            if group.id in abandoned_ids:
                continue

            yield Finding(
                Grade.WARN,
                "streams",
                f"{stream.name} keeps entries that are past its retention because {group.name} has not handled them",
                "Start a worker for the group, or let retention override it on the stream's admin page. Deleting the "
                f"group instead abandons {_loss_if_deleted(group)}.",
                where=f"{stream.name}/{group.name}",
            )


# --- cursor repair ---


class CannotRepair(Exception):
    """Raised when `repair_cursor()` cannot restart a consumer group. The message gives the reason."""


def repair_cursor(name: str, *, force: bool = False) -> str:
    """
    Restart a consumer group that halted because its stream's table was restored or reset. Return a message for the user.

    Raise CannotRepair if the group does not exist. Unless `force` is set, also raise it while a running worker consumes
    the group or has a lease on some of its entries. That worker may remember which positions could no longer receive an
    entry in the table as it was before the restore or reset, and could wrongly skip them in the current one.
    """
    stream, slash, group = name.partition("/")
    if not (stream and slash and group):
        raise CannotRepair(f"Invalid consumer group {name!r}: expected STREAM/GROUP, such as ledger/totals.")
    try:
        group_id = groups.find(stream, group).id
    except StreamDoesNotExist as error:
        raise CannotRepair(str(error)) from error

    if _halt_reason(name, group_id) is None:
        return f"{name} is not halted: there is nothing to repair."
    if not force:
        _require_no_workers(name, group_id)

    last_claimed, last_handled = groups.repair(stream, group)
    message = (
        f"Repaired the cursor of {name}. The group continues after position {last_claimed:,}. Entries up to "
        f"{last_handled:,} still count as handled."
    )

    # A repair only makes the cursor accept the current table. If the cursor is past the stream's last entry, the group
    # stays halted until it is rewound.
    if remaining_reason := _halt_reason(name, group_id):
        message += f" The group is still halted: {remaining_reason}"
    return message


def _require_no_workers(name: str, group_id: int) -> None:
    advice = (
        "Stop the worker first, because its cached state could make it skip entries. If it has already exited, "
        "wait for its lease to expire or use --force."
    )
    if worker_names := [worker.name for worker in read_snapshot().workers if worker.runs(name)]:
        raise CannotRepair(f"{name} is being consumed by {', '.join(worker_names)}. {advice}")

    # A worker that is no longer listed as running may still have an unexpired lease, and act on it.
    if leases := range_sql.HELD_RANGES.rows(group=group_id):
        raise CannotRepair(f"The worker {leases[0].worker} holds an unexpired lease on a range of {name}. {advice}")


def _halt_reason(name: str, group_id: int) -> str | None:
    rows = _read_cursors([group_id])
    if not rows:
        raise CannotRepair(f"{name} has no cursor. A worker creates it at startup.")
    return groups.halt_reason(name, rows[0])
