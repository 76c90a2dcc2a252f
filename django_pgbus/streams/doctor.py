"""The check of `pgbus_doctor` for streams, and `--repair-cursor`, which restarts a halted consumer group."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta
from functools import partial
from typing import Final

from django.utils.translation import override

from django_pgbus.brokers.remote import GROUP, STREAM
from django_pgbus.exceptions import StreamDoesNotExist
from django_pgbus.plugins.findings import Finding, Grade
from django_pgbus.queues.stats import Count
from django_pgbus.reporting.health import age
from django_pgbus.reporting.job_status import SystemSnapshot, read_snapshot
from django_pgbus.reporting.streams import explain_blockers, explain_key_failure
from django_pgbus.reprs import first_few
from django_pgbus.streams import declarations, group_sql, groups, logs, logs_sql, partitions, range_sql, sql, stats
from django_pgbus.streams.consumers import consumers
from django_pgbus.streams.stalls import StallCause
from django_pgbus.streams.stats import GroupState, StreamState
from django_pgbus.streams.stream import streams
from django_pgbus.tasks.lookup import autodiscover

MAX_STREAMS: Final = 200
MAX_NAMES: Final = 5  # in one finding
STALL_REMEDIES: Final = {
    StallCause.FAILING_ENTRY: "The stream's admin page leads to the entry and its traceback.",
    StallCause.OPEN_TRANSACTION: "End that transaction. To keep such waits short, append to streams just before committing.",
    StallCause.PREPARED_TRANSACTION: "End it with COMMIT PREPARED or ROLLBACK PREPARED.",
}


def check() -> Iterator[Finding]:
    """Check for problems that stop consumer groups or keep old stream entries from being deleted."""
    # Import the modules that declare streams and consumers. Import errors are left to the system checks.
    autodiscover(send_signal=False)
    known = stats.overview(MAX_STREAMS)
    situation = read_snapshot()
    found = [
        *_logs(known),
        *_partitions(),
        *_outdated(),
        *_publications(),
        *_halted_groups(known),
        *_groups(known, situation),
        *_stalled_groups(known, situation),
        *_key_failures(known),
        *_never_followed(known, situation),
        *_never_declared(),
        *_pinned(known),
    ]
    yield from found
    if not any(finding.grade is Grade.FAIL for finding in found):
        count = sum(len(stream.groups) for stream in known)
        stored = (group for stream in known for group in stream.groups)
        worst = max(stored, key=lambda group: group.unhandled.number, default=None)
        behind = f", the slowest {_behind(worst)}" if worst is not None else ""
        yield Finding(Grade.OK, "streams", f"{len(known)} stream(s), {count} group(s){behind}")


def _logs(known: list[StreamState]) -> Iterator[Finding]:
    """Report streams that are declared in code but missing from the database, and streams whose table is damaged."""
    existing = {stream.name for stream in known}
    if len(known) < MAX_STREAMS:
        for name in sorted(set(streams) - existing):
            yield Finding(
                Grade.FAIL,
                "streams",
                f"{name} is declared in code but does not exist in the database: appending to it fails",
                "Run `manage.py migrate`, or call the stream's ensure() method.",
                name,
            )
    for name, faults in logs.faults().items():
        for text in faults:
            yield Finding(
                Grade.FAIL,
                "streams",
                text.removesuffix("."),
                "Restore it. Until then, the consumer groups of this stream handle no entries.",
                name,
            )


def _partitions() -> Iterator[Finding]:
    for row in logs_sql.PARTITION_HEADROOM.rows():
        if missing := partitions.missing_spares(row):
            yield Finding(
                Grade.WARN,
                "streams",
                f"pgbus_stream_{row.id} lacks {len(missing)} of its next partitions, the first from "
                f"{missing[0] * row.partition_size:,}: an append will have to create it",
                "Workers create upcoming partitions every ten seconds. Check that a worker is running and that "
                "no transaction has locked the table.",
                f"pgbus_stream_{row.id}",
            )


def _outdated() -> Iterator[Finding]:
    for row in logs_sql.OUTDATED.rows():
        first = "Drop the foreign keys and views that depend on its primary key. " if row.is_referenced else ""
        yield Finding(
            Grade.WARN,
            "streams",
            f"an older release created tables of {row.name}: `pg_restore --clean` may fail to drop them",
            f"{first}Run `manage.py migrate` as the owner of the tables.",
            row.name,
        )


def _publications() -> Iterator[Finding]:
    """Report publications of streams. Logical replication does not create new partitions on the subscriber."""
    for row in logs_sql.PUBLICATIONS.rows():
        names = first_few(row.streams, MAX_NAMES)
        if row.is_via_root:  # The rest of the remedy is on the subscriber, which this database cannot see.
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
                row.name,
            )


def _halted_groups(known: list[StreamState]) -> Iterator[Finding]:
    names = {group.id: f"{stream.name}/{group.name}" for stream in known for group in stream.groups if group.begun}
    system = str(sql.SESSION.row().system)
    for row in groups.probe(list(names), system):
        if reason := groups.halt_reason(names[row.id], row):
            problem, _, remedy = reason.partition(". ")
            yield Finding(Grade.FAIL, "streams", f"{names[row.id]} is halted: {problem}", remedy, names[row.id])


def _groups(known: list[StreamState], situation: SystemSnapshot) -> Iterator[Finding]:
    """Report consumer groups that are not declared in code, are paused, have no worker, or back off."""
    awaited = _awaited()
    for stream in known:
        if stream.more_groups:
            yield Finding(
                Grade.OK,
                "streams",
                f"{stream.name} has more than {len(stream.groups)} groups; the others were not checked",
            )
        for group in stream.groups:
            name = f"{stream.name}/{group.name}"
            has_worker = any(worker.runs(name) for worker in situation.workers)
            if (stream.name, group.name) not in consumers:
                yield Finding(
                    Grade.WARN,
                    "streams",
                    f"{name} exists in the database, but this code does not declare it",
                    _undeclared_remedy(stream.name, group, is_awaited=name in awaited),
                    name,
                )
            elif group.paused:
                yield Finding(
                    Grade.WARN,
                    "streams",
                    f"{name} is paused, {_behind(group)}",
                    f"Run `manage.py pgbus resume --stream {name}`, or resume it on the Streams page of the admin.",
                    name,
                )
            elif name in awaited:
                continue  # `_never_followed()` reports it.
            elif (group.unhandled or group.stall) and group.refusal is None and not has_worker:
                yield Finding(
                    Grade.FAIL,
                    "streams",
                    f"{name} is {_behind(group)}, and no running worker consumes it",
                    f"Start one: manage.py runworker --streams {name}",
                    name,
                )
            elif group.refusal is None and group.backoff is not None:
                yield Finding(
                    Grade.WARN,
                    "streams",
                    f"{name} has been backing off for {group.backoff.seconds:.0f} s, {_behind(group)}: "
                    f"{group.backoff.reason or 'its handler raised TryLater'}",
                    "Restore the service that its handler needs. The group then continues by itself.",
                    name,
                )


def _undeclared_remedy(stream: str, group: GroupState, *, is_awaited: bool) -> str:
    delete = f"ConsumerGroup.objects.get(stream__name={stream!r}, name={group.name!r}).delete()"
    if group.name == GROUP and f"{stream}.".startswith(f"{STREAM}."):
        return (
            "This group sends remote jobs. Restore PGBUS['REMOTES'] and its broker, and run a worker until all jobs are "
            f"sent. Delete the group only if you no longer need it, which abandons {_unhandled(group)}: {delete}"
        )
    if is_awaited:
        return (
            "`migrate` created the group, but no worker has run it. Unless another service declares it, it stops holding "
            f"back retention {declarations.MAX_AWAITED.days} days later. Deleting it abandons {_unhandled(group)}: {delete}"
        )
    return (
        "If no other service declares the group, restore its handler or delete it, because entries it has not handled "
        f"are never removed. Deleting it abandons {_unhandled(group)}: {delete}"
    )


def _behind(group: GroupState) -> str:
    return f"{group.unhandled} {'entry' if group.unhandled == Count(1) else 'entries'} behind"


def _unhandled(group: GroupState) -> str:
    """Describe what deleting a group abandons."""
    entries = f"{group.unhandled or 'no'} unhandled {'entry' if group.unhandled == Count(1) else 'entries'}"
    return f"{entries}, and discards its dead and retrying entries" if _has_failures(group) else entries


def _has_failures(group: GroupState) -> bool:
    return any(count.number for count in (group.dead, group.ready, group.running))


def _never_followed(known: list[StreamState], situation: SystemSnapshot) -> Iterator[Finding]:
    """Report declared consumer groups that have no database row, or only the one that `migrate` created."""
    existing = {stream.name for stream in known}
    pairs = sorted(pair for pair in consumers if pair[0] in existing)
    if not pairs:
        return
    stored = groups.stored(pairs)
    awaited = _awaited()
    for pair in pairs:
        name = "/".join(pair)
        if (pair not in stored or name in awaited) and not any(worker.runs(name) for worker in situation.workers):
            yield Finding(
                Grade.WARN,
                "streams",
                f"{name} is declared, but no worker has ever run it",
                f"Start one: manage.py runworker --streams {name}",
                name,
            )


def _never_declared() -> Iterator[Finding]:
    """
    Report streams that have a consumer but no `Stream(...)` declaration.

    `migrate` and workers create such streams too, so a misspelled name would silently read from an empty stream.
    """
    for name, declared in sorted(streams.items()):
        readers = ", ".join(consumer.name for _, consumer in sorted(consumers.items()) if consumer.stream == name)
        if readers and not declared.by_hand:
            yield Finding(
                Grade.WARN,
                "streams",
                f'{name} is read by {readers}, but this code has no Stream("{name}")',
                "Correct the name, or declare the stream in an app's streams or handlers module. Ignore this "
                "if another service declares it.",
                name,
            )


def _awaited() -> set[str]:
    return {row.name for row in group_sql.AWAITED_GROUPS.rows(age=timedelta(0))}


def _stalled_groups(known: list[StreamState], situation: SystemSnapshot) -> Iterator[Finding]:
    """Explain the stalls that `pgbus status` reports. A group without a worker already has a finding."""
    clock = partial(datetime.isoformat, timespec="seconds")
    for group in (group for stream in known for group in stream.groups):
        if group.stall is None or group.stall.cause is StallCause.NO_WORKER:
            continue
        with override(None):
            text = " ".join(explain_blockers(group, situation, clock, age))
        if group.lag_seconds is not None:
            text += f" The group is {_behind(group)}, the oldest entry has waited {age(group.lag_seconds)}."
        remedy = STALL_REMEDIES.get(group.stall.cause, 'See "Stalled groups" in the streams reference.')
        yield Finding(Grade.WARN, "streams", text.removesuffix("."), remedy, group.stall.name)


def _key_failures(known: list[StreamState]) -> Iterator[Finding]:
    for failure in (group.key_failure for stream in known for group in stream.groups if group.key_failure):
        with override(None):
            text = explain_key_failure(failure, age)
        yield Finding(
            Grade.WARN,
            "streams",
            text.removesuffix("."),
            "Correct the function, or return None for an entry that needs no order. The worker's log has the traceback. "
            "The warning stays while an entry waits under the shared key.",
            failure.name,
        )


def _pinned(known: list[StreamState]) -> Iterator[Finding]:
    abandoned = declarations.abandoned_groups() if any(stream.pinned_by for stream in known) else []
    for stream in known:
        for group in (one for one in stream.pinned_by if one.id not in abandoned):
            yield Finding(
                Grade.WARN,
                "streams",
                f"{stream.name} keeps entries that are past its retention because {group.name} has not handled them",
                "Start a worker for the group, or let retention override it on the stream's admin page. Deleting the "
                f"group instead abandons {_unhandled(group)}.",
                f"{stream.name}/{group.name}",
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
        found = groups.find(stream, group)
    except StreamDoesNotExist as error:
        raise CannotRepair(str(error)) from error
    reason = _halt_reason(name, found.id)
    if reason is None:
        return f"{name} is not halted: there is nothing to repair."
    if not force:
        _require_no_workers(name, found.id)
    claimed, committed = groups.repair(stream, group)
    still = _halt_reason(name, found.id)
    return (
        f"Repaired the cursor of {name}. The group continues after position {claimed:,}. Entries up to "
        f"{committed:,} still count as handled.{f' The group is still halted: {still}' if still else ''}"
    )


def _require_no_workers(name: str, group: int) -> None:
    stop = (
        "Stop the worker first, because its cached state could make it skip entries. If it has already exited, "
        "wait for its lease to expire or use --force."
    )
    if followers := [worker.name for worker in read_snapshot().workers if worker.runs(name)]:
        raise CannotRepair(f"{name} is being consumed by {', '.join(followers)}. {stop}")
    if held := range_sql.HELD_RANGES.rows(group=group):
        raise CannotRepair(f"The worker {held[0].worker} holds an unexpired lease on a range of {name}. {stop}")


def _halt_reason(name: str, group: int) -> str | None:
    rows = groups.probe([group], str(sql.SESSION.row().system))
    if not rows:
        raise CannotRepair(f"{name} has no cursor. A worker creates it at startup.")
    return groups.halt_reason(name, rows[0])


CHECKS = [("streams", check)]
