"""
Decide what state a consumer group is in and what blocks it, and mask its failed entries.

The admin, the command line and the MCP server share these decisions and their wording.

A group's holds keep its saved position from advancing, and are listed lowest position first. Each is a worker's lease on a
range of entries, a failed or waiting entry, or a gap.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from enum import Enum, auto
from typing import Any, Final, TypeVar

from django.utils.formats import number_format
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.brokers.remote import is_outbox
from django_pgbus.operations.reporting import formatting
from django_pgbus.operations.reporting.job_status import StatusKind, SystemSnapshot, Text
from django_pgbus.operations.reporting.masking import Code, Contents, exception_class
from django_pgbus.streams import declarations
from django_pgbus.streams.consumers import SHARED_KEY, Consumer, consumer_of, consumers
from django_pgbus.streams.stalls import STALLED_AFTER, FailingEntry, Stall, StallCause
from django_pgbus.streams.stats import (
    FailedEntrySummary,
    GroupState,
    HaltedKeys,
    HaltReason,
    HeldByEntry,
    HeldByGap,
    HeldByLease,
    Hold,
    KeyFailure,
    StreamState,
    Writer,
)
from django_pgbus.tasks.masking import MASK
from django_pgbus.tasks.scrubbing import masked_key
from django_pgbus.utils.reprs import escaped
from django_pgbus.worker.stats import WorkerStats, is_consumed

Entry = TypeVar("Entry", bound=FailedEntrySummary)

MAX_KEY_LENGTH: Final = 80  # A longer key is shortened in lists and sentences.


class GroupStatus(Enum):
    """The state of a consumer group. If several apply, the first one listed is used."""

    NOT_STARTED = auto()
    HALTED = auto()  # The group's saved position does not match the stream's table.
    PAUSED = auto()
    NO_WORKER = auto()  # Entries are waiting, and no worker consumes the group.
    CAUGHT_UP_NO_WORKER = auto()
    BACKING_OFF = auto()  # The handler raised TryLater and has not succeeded since.
    STALLED = auto()  # See `streams/stalls.py`.
    KEY_HALTED = auto()  # A dead letter halts a key. The other keys go on.
    WORKER_UNRESPONSIVE = auto()  # The lease of the worker that claimed the oldest entries has expired.
    WORKING = auto()
    BLOCKED_BY_ENTRY = auto()
    WAITING_FOR_TRANSACTION = auto()
    BEHIND = auto()
    CAUGHT_UP = auto()


class Blocker(Enum):
    """The exact kind of a hold, by which its explanation is chosen."""

    ACTIVE_LEASE = auto()
    EXPIRED_LEASE = auto()
    HANDED_BACK = auto()
    ENTRY_RUNNING = auto()
    ENTRY_SNOOZED = auto()
    ENTRY_WAITING = auto()  # The entry has not been attempted yet, because it waits for an earlier entry.
    RETRY_SCHEDULED = auto()
    RETRY_DUE = auto()
    # A stream position has no entry and no open transaction can still commit one, so the consumer group will skip it.
    ROLLED_BACK = auto()
    OPEN_TRANSACTION = auto()
    PREPARED_TRANSACTION = auto()


HALT_REASON_TEXTS: Final[dict[HaltReason, Text]] = {
    HaltReason.FENCE: _(
        "The group's saved position was written by a version of django-pgbus that uses a different rule to "
        "decide when a position can no longer receive an entry."
    ),
    HaltReason.EPOCH: _(
        "The group's saved position belongs to a different log table. The database was restored into another "
        "cluster, or the stream's log table was truncated."
    ),
    HaltReason.HEAD: _(
        "The group's saved position is past the stream's last entry. Entries were lost, possibly because a "
        "backup was restored."
    ),
}

# The colour, label and explanation of each status. A halted group is explained by `HALT_REASON_TEXTS`.
STATUS_LABELS: Final[dict[GroupStatus, tuple[StatusKind, Text, Text]]] = {
    GroupStatus.NOT_STARTED: (
        StatusKind.WAITING,
        _("not started"),
        _("The group begins reading the stream when its first worker starts."),
    ),
    GroupStatus.HALTED: (StatusKind.LOST, _("halted"), ""),
    GroupStatus.PAUSED: (
        StatusKind.WAITING,
        _("paused"),
        _("Paused since %(time)s. New entries wait until the group is resumed."),
    ),
    GroupStatus.NO_WORKER: (
        StatusKind.LOST,
        _("no worker"),
        _("Entries are waiting, but no running worker consumes this group."),
    ),
    GroupStatus.CAUGHT_UP_NO_WORKER: (
        StatusKind.WAITING,
        _("caught up, no worker"),
        _("No running worker consumes this group. New entries will wait."),
    ),
    GroupStatus.BACKING_OFF: (StatusKind.WAITING, _("backing off"), ""),
    GroupStatus.STALLED: (StatusKind.LOST, _("stalled"), ""),
    GroupStatus.KEY_HALTED: (StatusKind.LOST, _("key halted"), ""),
    GroupStatus.WORKER_UNRESPONSIVE: (StatusKind.WAITING, _("worker unresponsive"), ""),
    GroupStatus.WORKING: (StatusKind.RUNNING, _("working"), ""),
    GroupStatus.BLOCKED_BY_ENTRY: (StatusKind.WAITING, _("blocked by an entry"), ""),
    GroupStatus.WAITING_FOR_TRANSACTION: (StatusKind.WAITING, _("waiting for a transaction"), ""),
    GroupStatus.BEHIND: (StatusKind.RUNNING, _("behind"), ""),
    GroupStatus.CAUGHT_UP: (StatusKind.READY, _("caught up"), ""),
}

STALL_TEXTS: Final[dict[StallCause, Text]] = {
    StallCause.HANGING_CALL: _("A call of its handler hangs. Restart the worker, and give the handler a timeout."),
    StallCause.NO_WORKER: _("No worker runs it. A worker that is started with --queues also needs --streams."),
    StallCause.CRASHES: _("Its workers exit or lose their leases before a call ends. See their logs."),
    StallCause.FAILING_ENTRY: _("Fix the cause of the failure and retry the entry, or discard it."),
    StallCause.OPEN_TRANSACTION: _("It waits for the open transaction of database process %(name)s."),
    StallCause.PREPARED_TRANSACTION: _("It waits for the prepared transaction %(name)s."),
    StallCause.UNKNOWN: _("It has a worker, and the cause is unknown. See the worker's log."),
}

BLOCKER_TEXTS: Final[dict[Blocker, Text]] = {
    Blocker.ACTIVE_LEASE: _(
        "Worker %(worker)s has been handling the entries after %(low)s up to %(high)s since %(time)s."
    ),
    Blocker.EXPIRED_LEASE: _(
        "The lease of worker %(worker)s on the entries after %(low)s up to %(high)s expired at %(until)s. The "
        "next available worker will handle them again."
    ),
    Blocker.HANDED_BACK: _("The entries after %(low)s up to %(high)s were handed back and wait to be claimed again."),
    Blocker.ENTRY_SNOOZED: _("Entry %(position)s is snoozed until %(time)s."),
    Blocker.ENTRY_RUNNING: _("Entry %(position)s is being handled individually."),
    Blocker.ENTRY_WAITING: _("Entry %(position)s is waiting for its turn."),
    Blocker.RETRY_SCHEDULED: _("Entry %(position)s failed and will be retried at %(time)s."),
    Blocker.RETRY_DUE: _("Entry %(position)s failed and has been due for a retry since %(time)s."),
    Blocker.ROLLED_BACK: _(
        "Position %(position)s has no entry because the transaction that appended it was rolled back. Workers "
        "will skip this position."
    ),
    Blocker.OPEN_TRANSACTION: _(
        "The entry at position %(position)s is not committed yet. The oldest transaction that could commit it "
        "belongs to database process %(pid)s in database %(database)s%(who)s%(age)s."
    ),
    Blocker.PREPARED_TRANSACTION: _(
        "The entry at position %(position)s is not committed yet. The oldest transaction that could commit it "
        "is the prepared transaction %(name)s in database %(database)s%(age)s."
    ),
}


def is_followed(stream: StreamState, group: GroupState, workers: Sequence[WorkerStats]) -> bool:
    """Return True if a running worker is configured to consume the group."""
    return is_consumed(f"{stream.name}/{group.name}", workers)


def status_of(group: GroupState, *, followed: bool) -> GroupStatus:
    """Return the first `GroupStatus` that applies. `followed` says that a running worker is configured for the group."""
    if not group.has_cursor:
        return GroupStatus.NOT_STARTED
    if group.halt_reason is not None:
        return GroupStatus.HALTED
    if group.paused:
        return GroupStatus.PAUSED

    # An active lease shows that some worker is handling entries, even if none is listed as running the group.
    has_active_lease = bool(group.leases) and not group.has_expired_lease
    if not followed and not has_active_lease:
        has_work = bool(group.unhandled) or group.stall is not None
        return GroupStatus.NO_WORKER if has_work else GroupStatus.CAUGHT_UP_NO_WORKER
    if group.backoff is not None:
        return GroupStatus.BACKING_OFF
    if group.stall is not None:
        return GroupStatus.STALLED
    if group.halted_keys is not None:
        return GroupStatus.KEY_HALTED

    first_hold = group.holds[0] if group.holds else None
    match first_hold:
        case HeldByLease(handed_back=True):  # No worker has failed, and the range waits to be claimed again.
            return GroupStatus.BEHIND
        case HeldByLease(expired=True):
            return GroupStatus.WORKER_UNRESPONSIVE
        case HeldByLease():
            return GroupStatus.WORKING
        case HeldByEntry():
            return GroupStatus.BLOCKED_BY_ENTRY
        case HeldByGap(proven=False):  # Once it is proven that no transaction can fill a gap, workers skip it.
            return GroupStatus.WAITING_FOR_TRANSACTION
    return GroupStatus.BEHIND if group.unhandled else GroupStatus.CAUGHT_UP


def key_blocked_for(group: GroupState) -> float | None:
    """Return for how many seconds a failed entry has held back its key, if that is long enough to need attention."""
    for hold in group.holds:
        if group.keyed and isinstance(hold, HeldByEntry) and hold.attempts:
            return hold.seconds if hold.seconds >= STALLED_AFTER.total_seconds() else None
    return None


def explain_stall(stall: Stall, age: Callable[[float], str]) -> str:
    """Say which group is stalled, for how long and why. `age` formats the duration."""
    return f"{escaped(stall.name)}: {describe_stall(stall, age)}"


def describe_stall(stall: Stall, age: Callable[[float], str]) -> str:
    """Explain a stall without naming its group."""
    text = gettext("The consumer group has been stalled for %(age)s.") % {"age": age(stall.seconds)}
    cause = str(STALL_TEXTS[stall.cause]) % {"name": escaped(stall.transaction)}
    if stall.entry is not None:
        text += " " + _explain_failures(stall.entry)
    return f"{text} {cause}"


def _explain_failures(entry: FailingEntry) -> str:
    """Say how often an entry has failed. Name only the error's class, because its message may contain a secret."""
    text = ngettext(
        "Entry %(position)s has failed %(number)s time.",
        "Entry %(position)s has failed %(number)s times.",
        entry.failures,
    )
    text %= {"position": _with_separators(entry.position), "number": _with_separators(entry.failures)}
    if error := exception_class(entry.exception).rpartition(".")[2]:
        text += " " + gettext("Its last error was %(error)s.") % {"error": error}
    return text


def _with_separators(number: int) -> str:
    return number_format(number, use_l10n=True, force_grouping=True)


def explain_key_failure(failure: KeyFailure, age: Callable[[float], str]) -> str:
    """Say whose key function has failed."""
    return f"{escaped(failure.name)}: {describe_key_failure(failure, age)}"


def describe_key_failure(failure: KeyFailure, age: Callable[[float], str]) -> str:
    """Explain the failure without naming its group. The error's message may contain a secret, so name only its class."""
    return gettext(
        "The consumer group's key function failed with %(error)s for entry %(position)s, %(age)s ago. "
        "Such entries share one key, so they are ordered only among themselves."
    ) % {
        "error": exception_class(failure.exception).rpartition(".")[2] or MASK,
        "position": _with_separators(failure.position),
        "age": age(failure.seconds),
    }


def describe_halted_keys(halted: HaltedKeys) -> str:
    """Name a group's first halted key, with its sensitive values masked, and count the others."""
    consumer = consumer_of(halted.stream, halted.group, halted.handler)
    contents = Contents(Code("entry", consumer, sensitive_keys(halted.stream)), halted.payload)
    key = formatting.shortened(_masked_entry_key(halted.key, contents) or "", MAX_KEY_LENGTH)

    text = gettext("Key %(key)s is halted: its later entries wait for the dead letter at position %(position)s.")
    text %= {"key": key, "position": _with_separators(halted.position)}
    if halted.count.number > 1:
        total = ngettext("%(number)s key is halted in all.", "%(number)s keys are halted in all.", halted.count.number)
        text += " " + total % {"number": formatting.count(halted.count)}
    return text


def advice_for_halted_keys(halted: HaltedKeys) -> str:
    """Say how to let a group's halted keys go on."""
    text = gettext(
        "Fix the cause and retry the group's dead letters (pgbus retry %(option)s), or discard them (pgbus cancel "
        "%(option)s)."
    )
    return text % {"option": f"--stream {escaped(shlex.quote(halted.name))}"}


def blockers(group: GroupState) -> list[tuple[Blocker, Hold]]:
    """Return what blocks the group, lowest position first. A halted or unstarted group has no blockers."""
    if group.halt_reason is not None or not group.has_cursor:
        return []
    all_blockers = [(_blocker_of(hold), hold) for hold in group.holds]
    if group.backoff is None:
        return all_blockers

    # After TryLater, the worker hands its entries back. The group's backoff already explains why they wait, so they are
    # not listed as blockers too.
    explained_by_backoff = {Blocker.HANDED_BACK, Blocker.EXPIRED_LEASE}
    return [(blocker, hold) for blocker, hold in all_blockers if blocker not in explained_by_backoff]


def explain_blockers(
    group: GroupState, snapshot: SystemSnapshot, clock: Callable[[datetime], str], age: Callable[[float], str]
) -> Iterator[str]:
    """Explain the group's stall, key function, halted keys and blockers. `clock` and `age` format times and durations."""
    if group.stall is not None:
        yield explain_stall(group.stall, age)
    if group.key_failure is not None:
        yield explain_key_failure(group.key_failure, age)
    if group.halted_keys is not None:
        yield f"{describe_halted_keys(group.halted_keys)} {advice_for_halted_keys(group.halted_keys)}"
    for blocker, hold in blockers(group):
        yield str(BLOCKER_TEXTS[blocker]) % _hold_placeholders(hold, snapshot, clock, age)


def describe_dropped(group: GroupState, clock: Callable[[datetime], str]) -> str:
    """Return how many of the group's unhandled entries retention has removed and when, or "" if it has removed none."""
    if group.dropped_at is None:
        return ""
    return ngettext(
        "Retention dropped %(number)s entry that this group had not handled (%(time)s).",
        "Retention dropped %(number)s entries that this group had not handled (most recently: %(time)s).",
        group.dropped_entries,
    ) % {"number": formatting.number(group.dropped_entries), "time": clock(group.dropped_at)}


def _hold_placeholders(
    hold: Hold, snapshot: SystemSnapshot, clock: Callable[[datetime], str], age: Callable[[float], str]
) -> dict[str, str]:
    """Return the values for any of the `BLOCKER_TEXTS` about this kind of hold."""
    if isinstance(hold, HeldByLease):
        return {
            "low": _with_separators(hold.low),
            "high": _with_separators(hold.high),
            "worker": escaped(snapshot.name_of(hold.worker)),
            "time": clock(hold.claimed_at),
            "until": clock(hold.until),
        }
    if isinstance(hold, HeldByEntry):
        return {"position": _with_separators(hold.position), "time": clock(hold.due_at)}

    values = {"position": _with_separators(hold.position)}
    if hold.writer is not None:
        values |= _writer_placeholders(hold.writer, age)
    return values


def _writer_placeholders(writer: Writer, age: Callable[[float], str]) -> dict[str, str]:
    """Describe the transaction that may still fill a gap. `who` and `age` are optional parts of the sentence."""
    client = writer.application or writer.role
    return {
        "name": escaped(writer.gid or ""),
        "pid": str(writer.pid),
        "database": escaped(writer.database or ""),
        "who": gettext(" (%(name)s)") % {"name": escaped(client)} if client else "",
        "age": "" if writer.seconds is None else gettext(", open for %(age)s") % {"age": age(writer.seconds)},
    }


def _blocker_of(hold: Hold) -> Blocker:
    match hold:
        case HeldByLease(handed_back=True):
            return Blocker.HANDED_BACK
        case HeldByLease():
            return Blocker.EXPIRED_LEASE if hold.expired else Blocker.ACTIVE_LEASE
        case HeldByEntry():
            if hold.running:
                return Blocker.ENTRY_RUNNING
            if not hold.attempts:  # The entry has not failed, so it does not wait for a retry.
                return Blocker.ENTRY_SNOOZED if hold.snoozed else Blocker.ENTRY_WAITING
            return Blocker.RETRY_DUE if hold.due else Blocker.RETRY_SCHEDULED
        case HeldByGap():
            # The writer is the oldest open transaction that appends to the stream. Only a prepared one has a `gid`.
            if hold.proven or hold.writer is None:
                return Blocker.ROLLED_BACK
            return Blocker.PREPARED_TRANSACTION if hold.writer.gid else Blocker.OPEN_TRANSACTION


def sensitive_keys(stream: str) -> tuple[str, ...]:
    """Return the payload keys that any group of the stream declares sensitive, even one that is not stored yet."""
    declarations.import_groups()
    return declarations.sensitive_keys(stream)


def readable_keys(stream: str) -> tuple[str, ...]:
    """Return the payload keys that any group of the stream declares readable."""
    declarations.import_groups()
    return tuple(key for consumer in list(consumers.values()) if consumer.stream == stream for key in consumer.readable)


def why_hidden(stream: StreamState) -> str:
    """Return why the stream's payloads must be hidden entirely, or "" if masking `sensitive_keys()` is enough."""
    declarations.import_groups()
    groups_without_code = [
        group.name for group in stream.groups if consumer_of(stream.name, group.name, group.handler) is None
    ]
    if is_outbox(stream.name):  # Its entries are jobs, whose secrets no consumer group declares.
        return gettext("Payloads are hidden because this stream holds jobs for other databases.")
    if stream.more_groups:  # `stream.groups` was cut off, so the code of some groups has not been checked.
        return gettext("Payloads are hidden because this stream has too many groups to check.")
    if groups_without_code:
        return gettext(
            "Payloads are hidden because the handler of group %(group)s cannot be imported here, so its "
            "sensitive keys are unknown."
        ) % {"group": escaped(groups_without_code[0])}
    return ""


def masked_entry(
    entry: Entry, consumer: Consumer | None, payload: str | None = None, shared_keys: tuple[str, ...] = ()
) -> tuple[Entry, Any]:
    """
    Return a failed entry with the consumer's sensitive values masked in its key and traceback, and its masked payload.

    If those values cannot be told, because the consumer or the payload is missing, all three are masked entirely.
    Pass the stream's `sensitive_keys()` as `shared_keys`, so that no group reveals what another one hides.
    """
    contents = Contents(Code("entry", consumer, shared_keys), payload)
    masked = replace(entry, key=_masked_entry_key(entry.key, contents), traceback=contents.mask_text(entry.traceback))
    return masked, contents.document


def _masked_entry_key(key: str | None, contents: Contents) -> str | None:
    if key == SHARED_KEY:  # This placeholder is the key of every entry for which the key function has failed.
        return gettext("(key function failed)")
    if not key:
        return key
    if contents.secrets is None:  # The sensitive values are unknown, so any part of the key may be one.
        return MASK
    return masked_key(key, contents.secrets)


def unhandled(group: GroupState) -> str:
    """Format the number of entries that the group has still to handle."""
    text = ngettext("%(number)s entry", "%(number)s entries", group.unhandled.number)
    return text % {"number": formatting.count(group.unhandled)}


def estimate(number: int) -> str:
    """Format an estimate as "about N", rounded to three significant digits."""
    return gettext("about %(number)s") % {"number": formatting.number(formatting.rounded(number))} if number else "0"
