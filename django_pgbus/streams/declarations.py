"""What a release declares about its streams and consumer groups, and whose options are stored. See `releases/`."""

from __future__ import annotations

import math
from collections.abc import Collection
from datetime import timedelta
from typing import Final

from django_pgbus.releases import known, own
from django_pgbus.releases.kinds import Declaration, Kind, Terms
from django_pgbus.streams import group_sql, logs_sql
from django_pgbus.streams.consumers import Consumer, consumer_of, consumers
from django_pgbus.streams.stream import UNSET, streams
from django_pgbus.tasks.declarations import all_kinds
from django_pgbus.tasks.lookup import autodiscover, is_worker

# How long the group of a deploy that never started a worker holds back retention.
MAX_AWAITED: Final = timedelta(days=7)


def terms_of(consumer: Consumer) -> Terms:
    """Return the options that are stored with a consumer's group."""
    return {"handler": consumer.path, "keyed": consumer.key is not None, "routes": consumer.route_to is not None}


def _groups() -> dict[str, Declaration]:
    return {one.name: Declaration(one.path.rpartition(".")[0], terms_of(one)) for one in list(consumers.values())}


def _streams() -> dict[str, Declaration]:
    """Return the streams that specify a retention, which is given in seconds or as None."""
    return {
        one.name: Declaration(
            one.module, {"retention": None if one.retention is None else one.retention.total_seconds()}
        )
        for one in list(streams.values())
        if one.retention is not UNSET
    }


GROUPS: Final = Kind(name="group", declared=_groups)
STREAMS: Final = Kind(name="stream", declared=_streams)
KINDS: Final = (GROUPS, STREAMS)


def newer_terms(kind: Kind, name: str) -> Terms | None:
    """In a worker, return the terms of a newer release that is running or awaited, which the worker must not revert."""
    if not is_worker():
        return None
    view = _view_of_worker()
    mine = next((release for release in view.releases if release.fingerprint == own.fingerprint()), None)
    first = _first_in_use(view, kind, name)
    return first.declaration.terms if first and mine and first.release.deployed_at > mine.deployed_at else None


def is_retained_longer(name: str, *, migrates: bool = False) -> bool:
    """In a worker or `migrate`, return whether a running or awaited release has a longer retention than this code."""
    if not (migrates or is_worker()) or (mine := _streams().get(name)) is None:
        return False
    longest = _first_in_use(known.view() if migrates else _view_of_worker(), STREAMS, name)
    return longest is not None and _seconds_kept(longest.declaration) > _seconds_kept(mine)


def changed_streams(names: Collection[str], *, migrates: bool = False) -> list[str]:
    """Return, in order, those of these streams that are missing or need their declared retention stored. Locks: none."""
    stored = {row.name: row.retention for row in logs_sql.CREATED.rows(names=list(names))} if names else {}

    def is_changed(name: str) -> bool:
        if name not in stored:
            return True
        if name not in streams or streams[name].retention in {UNSET, stored[name]}:
            return False
        return not is_retained_longer(name, migrates=migrates)

    return sorted(filter(is_changed, names))


def _view_of_worker() -> known.View:
    if own.fingerprint() is None:  # The thread that stores the release starts together with the stream loop.
        own.store_for_worker(all_kinds())
    return known.view()


def terms_in_force(kind: Kind) -> dict[str, Terms]:
    """Return the terms that apply to each name that a running or awaited release declares."""
    view = known.view()
    found = (_first_in_use(view, kind, name) for name in sorted(view.names(kind.name)))
    return {one.name: one.declaration.terms for one in found if one}


def _first_in_use(view: known.View, kind: Kind, name: str) -> known.Found | None:
    in_use = [one for one in view.in_force(kind.name, name) if one.release.state >= known.State.AWAITED]
    if kind is STREAMS:  # The latest `migrate` may be that of an old container, and deleted entries do not come back.
        return max(in_use, key=lambda one: _seconds_kept(one.declaration), default=None)
    return next(iter(in_use), None)


def _seconds_kept(stream: Declaration) -> float:
    return math.inf if (seconds := stream.terms["retention"]) is None else float(seconds)


def import_groups() -> None:
    """Import what a worker would. `consumer_of()` misses a group that is declared outside its handler's module."""
    autodiscover(own.DISCOVERED, send_signal=False)


def is_declared(stream: str, group: str, handler: str) -> bool:
    """Return whether this process or a release in force declares a stored group."""
    return bool(consumer_of(stream, group, handler) or known.view().in_force(GROUPS.name, f"{stream}/{group}"))


def abandoned_groups() -> list[int]:
    """Return the ids of the groups that a failed deploy left behind long ago: never run, and in no release in force."""
    rows = group_sql.AWAITED_GROUPS.rows(age=MAX_AWAITED)
    return [row.id for row in rows if not known.view().in_force(GROUPS.name, row.name)]
