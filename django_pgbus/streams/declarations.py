"""
Tell `storage/releases/` what this code declares about streams and consumer groups, and decide whose options are stored.

The database holds one set of options (`Terms`) for each stream and group, but during a deploy two releases of the
project may declare different ones. Only the releases in use count: those that a worker runs, and those that are
migrated and await their first worker.

- A group gets the terms of the release that takes precedence, which is normally the one deployed last.
- A stream gets the longest retention, because deleted entries do not come back. `removed_retention.py` ends one that
  no release declares any more.
"""

from __future__ import annotations

import json
import math
from collections.abc import Collection
from datetime import datetime, timedelta
from typing import Final

from django_pgbus.storage.releases import known, own
from django_pgbus.storage.releases.kinds import Declaration, Kind, Renaming, Terms
from django_pgbus.streams import group_sql, logs_sql
from django_pgbus.streams.consumers import Consumer, Start, consumer_of, consumers
from django_pgbus.streams.stream import UNSET, streams
from django_pgbus.tasks.declarations import store_release_of_worker
from django_pgbus.tasks.lookup import autodiscover, is_worker
from django_pgbus.utils.timezones import aware_in_default_zone

# `migrate` creates a new group, and retention keeps the stream's entries for it. If the deploy fails and no worker ever runs
# the group, retention stops waiting for it after this time.
MAX_AWAITED: Final = timedelta(days=7)
MAX_COMPARED_GROUPS: Final = 10_000  # A new group is compared with this many stored ones, to notice a rename.


def terms_of(consumer: Consumer) -> Terms:
    """Return the options that are stored with a group, and its sensitive keys, which only the release stores."""
    terms = {"handler": consumer.path, "keyed": consumer.key is not None, "routes": consumer.route_to is not None}
    return {**terms, "sensitive": sorted(consumer.sensitive)} if consumer.sensitive else terms


def sensitive_keys(stream: str) -> tuple[str, ...]:
    """
    Return the payload keys that any group of a stream declares sensitive, in this process or in a stored release.

    All of them read the same payloads, so each must hide the others' secrets.
    """
    keys = [key for consumer in list(consumers.values()) if consumer.stream == stream for key in consumer.sensitive]
    for name, declaration in known.recent_view().names(GROUPS.name).items():
        if name.partition("/")[0] == stream:
            keys += declaration.terms.get("sensitive", ())
    return tuple(dict.fromkeys(keys))


def _declared_groups() -> dict[str, Declaration]:
    """Return the groups that this process has imported, by "STREAM/GROUP"."""
    declared = {}
    for consumer in list(consumers.values()):  # Copy, because another thread may be importing a handler.
        module = consumer.path.rpartition(".")[0]
        declared[consumer.name] = Declaration(module, terms_of(consumer))
    return declared


def _declared_streams() -> dict[str, Declaration]:
    """Return the streams for which this process specifies a retention. It is given in seconds, or as None for forever."""
    declared = {}
    for stream in list(streams.values()):  # Copy, because another thread may be declaring a stream.
        if stream.retention is UNSET:  # No `Stream()` gives one.
            continue
        seconds = None if stream.retention is None else stream.retention.total_seconds()
        declared[stream.name] = Declaration(stream.module, {"retention": seconds})
    return declared


def _streams_without_retention() -> dict[str, Declaration]:
    """Return the other streams of this process. They show that `retention=` was removed, and not its whole module."""
    return {stream.name: Declaration("", {}) for stream in list(streams.values()) if stream.retention is UNSET}


def _stored_groups() -> dict[str, Declaration]:
    rows = group_sql.HANDLERS_OF_GROUPS.rows(limit=MAX_COMPARED_GROUPS)
    return {row.name: Declaration(row.handler.rpartition(".")[0], {"handler": row.handler}) for row in rows}


def _traits(name: str, declaration: Declaration) -> set[tuple[str, ...]]:
    """A renamed group keeps its stream and its handler."""
    return {(name.partition("/")[0], declaration.terms["handler"])}


def work_of(old: str, new: str) -> str:
    """Return what the stored group `old` has that the declared group `new` would repeat or lose, or "" if it is idle."""
    stream, _, group = old.partition("/")
    progress = group_sql.PROGRESS_OF_GROUP.row(stream=stream, name=group)
    if progress is None:
        return ""
    if progress.is_paused:
        return "is paused"
    if progress.has_worked:
        return "has handled entries"

    if progress.has_log:
        start = next(consumer.start for consumer in list(consumers.values()) if consumer.name == new)
        next_entry = group_sql.NEXT_ENTRY.of(progress.stream_id).row(after=progress.claimed)
        if next_entry and _skips(start, next_entry.position, next_entry.appended_at):
            return "has waiting entries"
        last_entry = group_sql.LAST_ENTRY.of(progress.stream_id).row() if start == "end" else None
        if last_entry and last_entry.appended_at < progress.created_at:  # The new group would start where this one did.
            return ""
    return "has handled entries" if progress.claimed else ""


def _skips(start: Start, position: int, appended_at: datetime) -> bool:
    """Return whether a new group with this `start` would begin after a stored entry."""
    if isinstance(start, datetime):
        return aware_in_default_zone(appended_at) < start
    if isinstance(start, int):
        return position < start
    return start == "end"


def _option(old: str, new: str) -> str:
    return f"group={json.dumps(old.partition('/')[2], ensure_ascii=False)}"


GROUPS: Final = Kind(
    name="group",
    declared=_declared_groups,
    renaming=Renaming(active=_stored_groups, traits=_traits, work=work_of, option=_option, forgets=True),
)
STREAMS: Final = Kind(name="stream", declared=_declared_streams)
STREAMS_WITHOUT_RETENTION: Final = Kind(name="stream without retention", declared=_streams_without_retention)
# `storage/releases/` stores the declarations of these kinds with each release.
KINDS: Final = (GROUPS, STREAMS, STREAMS_WITHOUT_RETENTION)


def newer_terms(kind: Kind, name: str) -> Terms | None:
    """
    In a worker, return the terms of a newer release that is in use, or None if the worker's own terms apply.

    Say a worker with the old code restarts during a deploy. It must not revert the options that the new code has stored.
    """
    if not is_worker():
        return None

    view = _view_of_worker()
    own_release = next((release for release in view.releases if release.fingerprint == own.fingerprint()), None)
    prevailing = _prevailing_declaration(view, kind, name)
    if prevailing is None or own_release is None:
        return None

    is_newer = prevailing.release.deployed_at > own_release.deployed_at
    return prevailing.declaration.terms if is_newer else None


def is_retained_longer(name: str, *, migrates: bool = False) -> bool:
    """
    Return whether a release in use declares a longer retention for a stream than this code does, or has removed it.

    This code must then not store its own. Only workers and `migrate` take the releases into account. In any other
    process, the result is False.
    """
    if not (migrates or is_worker()):
        return False

    own_declaration = _declared_streams().get(name)
    if own_declaration is None:  # This code specifies no retention.
        return False

    view = known.view() if migrates else _view_of_worker()
    longest = _prevailing_declaration(view, STREAMS, name)
    if longest is None:
        return any(_is_removed_by_newer_code(view, found) for found in view.in_force(STREAMS.name, name))
    return _seconds_kept(longest.declaration) > _seconds_kept(own_declaration)


def changed_streams(names: Collection[str], *, migrates: bool = False) -> list[str]:
    """Return, in order, those of these streams that are missing or need their declared retention stored. Locks: none."""
    if not names:
        return []
    stored_retentions = {row.name: row.retention for row in logs_sql.CREATED.rows(names=list(names))}

    def is_changed(name: str) -> bool:
        if name not in stored_retentions:  # The stream or its table is missing.
            return True

        declared_retention = streams[name].retention if name in streams else UNSET
        if declared_retention is UNSET or declared_retention == stored_retentions[name]:
            return False

        # The retention differs, but it must not be shortened while another release needs the entries.
        return not is_retained_longer(name, migrates=migrates)

    return sorted(filter(is_changed, names))


def _view_of_worker() -> known.View:
    """Return the stored releases, including that of this worker."""
    store_release_of_worker()
    return known.view()


def terms_in_force(kind: Kind) -> dict[str, Terms]:
    """Return the terms that apply to each stream or group that a release in use declares, by name."""
    view = known.view()

    terms_by_name = {}
    for name in sorted(view.names(kind.name)):
        prevailing = _prevailing_declaration(view, kind, name)
        if prevailing is not None:
            terms_by_name[prevailing.name] = prevailing.declaration.terms
    return terms_by_name


def _prevailing_declaration(view: known.View, kind: Kind, name: str) -> known.StoredDeclaration | None:
    """Return the declaration of a stream or group whose terms apply, or None if no release in use declares it."""
    # The declarations come in order of precedence. RUNNING is the only higher state.
    in_use = [found for found in view.in_force(kind.name, name) if found.release.state >= known.State.AWAITED]
    if kind is not STREAMS:
        return in_use[0] if in_use else None

    # For a stream, the longest retention wins instead. The latest `migrate` may come from an old container that has
    # restarted, and entries that its shorter retention deleted would not come back.
    current = [found for found in in_use if not _is_removed_by_newer_code(view, found)]
    return max(current, key=lambda found: _seconds_kept(found.declaration), default=None)


def _is_removed_by_newer_code(view: known.View, retention: known.StoredDeclaration) -> bool:
    """Return whether newer code without a retention is in use, so that an old container must not store it again."""
    return any(
        other.state >= known.State.AWAITED
        and other.dates_from > retention.release.dates_from
        and removes_retention(view, other, retention.release, retention.name)
        for other in view.releases
    )


def removes_retention(view: known.View, other: known.Release, release: known.Release, stream: str) -> bool:
    """Return whether `other` is the same service as `release`, and has the stream without the retention of `release`."""
    if stream not in other.declared(STREAMS_WITHOUT_RETENTION.name):  # Its module may have failed to import.
        return False
    is_seen_by_migrate = any(one.is_migrated and stream in one.declared(STREAMS.name) for one in view.releases)
    if not is_seen_by_migrate and other.worked_at is None:  # The option may be in a module that only workers import.
        return False
    return release.is_same_service(other.apps, release.declared(STREAMS.name)[stream].module)


def _seconds_kept(stream: Declaration) -> float:
    """Return a stream's declared retention as a number that can be compared. Keeping entries forever is infinity."""
    seconds = stream.terms["retention"]
    return math.inf if seconds is None else float(seconds)


def import_groups() -> None:
    """
    Import the modules that a worker imports, so that a report in another process knows all consumer groups.

    `consumer_of()` imports only the handler's module, and would miss a group that is declared in another one.
    """
    autodiscover(own.DISCOVERED_MODULES, send_signal=False)


def is_declared(stream: str, group: str, handler: str) -> bool:
    """Return whether this process or a release in force declares a stored group. `handler` is its handler's path."""
    if consumer_of(stream, group, handler) is not None:
        return True
    return bool(known.view().in_force(GROUPS.name, f"{stream}/{group}"))


def abandoned_groups() -> list[int]:
    """
    Return the ids of the groups that a failed deploy left behind, for which retention need not keep entries.

    No worker has run such a group, `migrate` last declared it at least `MAX_AWAITED` ago, and no release in force has it.
    """
    never_run = group_sql.AWAITED_GROUPS.rows(age=MAX_AWAITED)
    return [group.id for group in never_run if not known.view().in_force(GROUPS.name, group.name)]
