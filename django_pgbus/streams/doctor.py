"""The check of `pgbus_doctor` for streams, and `--repair-cursor`, which restarts a halted consumer group."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import timedelta
from typing import Any, Final

from django_pgbus.brokers.remote import GROUP, STREAM
from django_pgbus.exceptions import StreamDoesNotExist
from django_pgbus.plugins.findings import Finding, Grade
from django_pgbus.reprs import first_few
from django_pgbus.streams import declarations, group_sql, groups, logs, logs_sql, partitions, range_sql, sql, stats
from django_pgbus.streams.consumers import consumers
from django_pgbus.streams.stats import GroupState, HeldByEntry, HeldByGap, HeldByLease, Hold, StreamState, Writer
from django_pgbus.streams.stream import streams
from django_pgbus.tasks.lookup import autodiscover

MAX_STREAMS: Final = 200
MAX_NAMES: Final = 5  # in one finding
MAX_LAG_SECONDS: Final = 300.0  # Warn if a group's oldest unhandled entry is older than this.
# Warn if a consumer group waits for an uncommitted append whose transaction is older than this.
MAX_WRITER_AGE_SECONDS: Final = 60.0


def check() -> Iterator[Finding]:
    """Check for problems that stop consumer groups or keep old stream entries from being deleted."""
    # Import the modules that declare streams and consumers. Import errors are left to the system checks.
    autodiscover(send_signal=False)
    known = stats.overview(MAX_STREAMS)
    found = [
        *_logs(known),
        *_partitions(),
        *_outdated(),
        *_publications(),
        *_halted_groups(known),
        *_groups(known),
        *_never_followed(known),
        *_never_declared(),
        *_pinned(known),
    ]
    yield from found
    if not any(finding.grade is Grade.FAIL for finding in found):
        count = sum(len(stream.groups) for stream in known)
        worst = max((group for stream in known for group in stream.groups), key=lambda group: group.lag, default=None)
        behind = f", at most {worst.lag:,} positions behind" if worst is not None else ""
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


def _groups(known: list[StreamState]) -> Iterator[Finding]:
    """Report consumer groups that are not declared in code, are paused, have no worker, back off, or are far behind."""
    workers = group_sql.FOLLOWERS.rows()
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
                    f"{name} is paused, {group.lag:,} positions behind",
                    "Resume it on the Streams page of the admin.",
                    name,
                )
            elif name in awaited:
                continue  # `_never_followed()` reports it.
            elif group.lag and group.refusal is None and not _followers(name, workers):
                yield Finding(
                    Grade.FAIL,
                    "streams",
                    f"{name} is {group.lag:,} positions behind, and no running worker consumes it",
                    f"Start one: manage.py runworker --streams {name}",
                    name,
                )
            elif group.refusal is None and group.backoff is not None:
                yield Finding(
                    Grade.WARN,
                    "streams",
                    f"{name} has been backing off for {group.backoff.seconds:.0f} s, {group.lag:,} positions behind: "
                    f"{group.backoff.reason or 'its handler raised TryLater'}",
                    "Restore the service that its handler needs. The group then continues by itself.",
                    name,
                )
            elif group.refusal is None:
                yield from _late(name, group)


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


def _unhandled(group: GroupState) -> str:
    """Describe what deleting a group abandons. The lag is an upper bound, because it includes rolled-back appends."""
    entries = f"up to {group.lag:,} unhandled entries" if group.lag else "no unhandled entries"
    return f"{entries}, and discards its dead and retrying entries" if _has_failures(group) else entries


def _has_failures(group: GroupState) -> bool:
    return any(count.number for count in (group.dead, group.ready, group.running))


def _never_followed(known: list[StreamState]) -> Iterator[Finding]:
    """Report declared consumer groups that have no database row, or only the one that `migrate` created."""
    existing = {stream.name for stream in known}
    pairs = sorted(pair for pair in consumers if pair[0] in existing)
    if not pairs:
        return
    stored = groups.stored(pairs)
    workers = group_sql.FOLLOWERS.rows()
    awaited = _awaited()
    for pair in pairs:
        name = "/".join(pair)
        if (pair not in stored or name in awaited) and not _followers(name, workers):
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


def _followers(group: str, workers: list[Any]) -> list[str]:
    """Return the names of the workers that run a group. Its name may contain a comma, so their lists cannot be split."""
    return [worker.name for worker in workers if f", {group}, " in f", {worker.streams}, "]


def _late(name: str, group: GroupState) -> Iterator[Finding]:
    """Report a consumer group that waits for an old open transaction, or whose oldest entry has waited too long."""
    hold = next(iter(group.holds), None)
    writer = hold.writer if isinstance(hold, HeldByGap) and not hold.proven else None
    if isinstance(hold, HeldByGap) and writer is not None and (writer.seconds or 0.0) > MAX_WRITER_AGE_SECONDS:
        yield Finding(
            Grade.WARN,
            "streams",
            f"{name} waits for position {hold.position:,}: the oldest transaction that may have it is "
            f"{_describe_writer(writer)}, {writer.seconds:.0f} s old",
            "End it with COMMIT PREPARED or ROLLBACK PREPARED."
            if writer.gid
            else "End that transaction. To keep such waits short, append to streams just before committing.",
            name,
        )
    elif (group.lag_seconds or 0.0) > MAX_LAG_SECONDS:
        yield Finding(
            Grade.WARN,
            "streams",
            f"{name} is {group.lag:,} positions behind, the oldest entry has waited {group.lag_seconds:.0f} s"
            + (f": {_held_by(hold)}" if hold is not None else ""),
            "If this wait is not intended, check why the handler raises Snooze."
            if isinstance(hold, HeldByEntry) and hold.snoozed
            else "Add worker processes for the group, or check why its handler is slow.",
            name,
        )


def _describe_writer(writer: Writer) -> str:
    if writer.gid:
        return f"the prepared transaction {writer.gid!r} of the database {writer.database!r}"
    details = [word for word in (writer.application, writer.role, writer.state) if word]
    return f"that of process {writer.pid} of the database {writer.database!r} ({', '.join(details)})"


def _held_by(hold: Hold) -> str:
    match hold:
        case HeldByLease(low=low, high=high, handed_back=True):
            return f"entries {low + 1:,} to {high:,} were handed back and wait to be claimed again"
        case HeldByLease(low=low, high=high, expired=True):
            return f"entries {low + 1:,} to {high:,} were claimed by a worker that is now unresponsive"
        case HeldByLease(low=low, high=high, worker=worker):
            return f"entries {low + 1:,} to {high:,} are being handled by worker {worker}"
        case HeldByEntry(position=position, snoozed=True, due_at=due_at):
            return f"the entry at {position:,} is snoozed until {due_at.isoformat(timespec='seconds')}"
        case HeldByEntry(position=position, attempts=0):
            return f"the entry at {position:,} was postponed and is now due"
        case HeldByEntry(position=position, attempts=attempts):
            return f"the entry at {position:,} has failed {attempts} times and will be retried"
        case HeldByGap(position=position, proven=False, writer=Writer() as writer):
            return (
                f"position {position:,} is missing, and the oldest transaction that may have it is "
                f"{_describe_writer(writer)}"
            )
        case HeldByGap(position=position):
            return f"position {position:,} is missing"
    raise AssertionError("unreachable")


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
    if followers := _followers(name, group_sql.FOLLOWERS.rows()):
        raise CannotRepair(f"{name} is being consumed by {', '.join(followers)}. {stop}")
    if held := range_sql.HELD_RANGES.rows(group=group):
        raise CannotRepair(f"The worker {held[0].worker} holds an unexpired lease on a range of {name}. {stop}")


def _halt_reason(name: str, group: int) -> str | None:
    rows = groups.probe([group], str(sql.SESSION.row().system))
    if not rows:
        raise CannotRepair(f"{name} has no cursor. A worker creates it at startup.")
    return groups.halt_reason(name, rows[0])


CHECKS = [("streams", check)]
