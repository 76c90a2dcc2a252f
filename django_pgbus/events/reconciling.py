"""
Derive the subscriptions table from the releases in force. See `releases/known.py`.

Each handler is stored under one of its names, with the patterns of all these releases. It is idempotent if any of them says
so. Its name, queue and priority are those of the release whose terms apply.

A worker of pgbus 0.3.0 stores no release. While one runs, whatever is stored may be its declaration and is kept, and a
renamed handler keeps its stored name, which is the only one that such a worker may be able to run.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from importlib import import_module
from typing import Any, Final, NamedTuple

from django.apps import apps
from django.db import transaction
from django.utils import timezone

from django_pgbus import signals
from django_pgbus.conf import database
from django_pgbus.events import names, sql
from django_pgbus.events.declarations import HANDLERS, MAX_SUBSCRIPTIONS, is_ours, path_of
from django_pgbus.events.handlers import autodiscover, handler_at
from django_pgbus.events.topics import compiled
from django_pgbus.postgres import retrying
from django_pgbus.releases import known

WORKER_LOCK_TIMEOUT: Final = "250ms"
WRITER_LOCK_TIMEOUT: Final = "2s"  # Many workers may start at once, and each of them writes only briefly.


class Row(NamedTuple):
    """A subscription."""

    handler: str
    pattern: str
    queue: str
    priority: int
    idempotent: bool

    @property
    def identity(self) -> tuple[str, str]:
        """Return the handler and the pattern, which together identify a subscription."""
        return self.handler, self.pattern


@dataclass(frozen=True, slots=True)
class _State:
    """Everything from which the table is derived."""

    view: known.View
    stored: Sequence[Any]
    unbound: Sequence[tuple[str, str]]
    has_legacy_worker: bool

    @property
    def rows(self) -> set[Row]:
        return {Row(one.handler, one.pattern, one.queue, one.priority, one.idempotent) for one in self.stored}


def reconcile(*, own: Collection[str] = (), rebinds: bool = False, waits: bool = False) -> int:
    """
    Make the table agree with the releases in force, and return the number of subscriptions that differed.

    own: the names of the handlers whose subscriptions are marked as declared now.
    rebinds: whether to restore those of their subscriptions that an operator has removed.
    waits: whether to wait for locks without a limit. Otherwise a timeout raises the database's error.

    Locks: subscriptions, unbindings.
    """
    before = _read()
    # Imports can be slow, so they precede the transaction.
    aliases = _unrecorded_aliases(before)
    first = _first_names(before, aliases)
    names.remember(first)
    absent = {name for name in _undeclared(before, first) if known.has_own_release() and _is_absent(name, before.view)}
    planned = _wanted(before, first, absent)
    if not own and planned == before.rows:
        return 0

    def transition() -> tuple[set[Row], set[Row], set[str]]:
        with transaction.atomic(using=database()):
            sql.LOCK_WRITERS.tuples(lock_timeout=None if waits else WRITER_LOCK_TIMEOUT)
            sql.LOCK_SUBSCRIPTIONS.tuples(
                handlers=sorted({row.handler for row in planned | before.rows}),
                lock_timeout=None if waits else WORKER_LOCK_TIMEOUT,
            )
            ours = {first.get(name, name) for name in own}
            if rebinds:
                sql.REBIND.count(handlers=[*own, *(name for name in first if first[name] in ours)])
            state = _read()
            current = _first_names(state, aliases)
            gone = absent & _undeclared(state, current)
            rows, wanted = state.rows, _wanted(state, current, gone)
            if stale := {row.identity for row in rows} - {row.identity for row in wanted}:
                sql.DROP.count(handlers=[name for name, _ in stale], patterns=[pattern for _, pattern in stale])
            write([row for row in wanted if row not in rows or current.get(row.handler, row.handler) in ours])
            return rows, wanted, gone

    rows, wanted, gone = retrying(transition)
    for name in sorted(gone):
        patterns = sorted(row.pattern for row in rows if row.handler == name)
        signals.subscription_removed.send_robust(sender=None, handler=name, patterns=patterns, by="a worker")
    return len({row.identity for row in rows ^ wanted})


def write(rows: Sequence[Row]) -> None:
    """Insert or update these subscriptions. Locks: subscriptions."""
    if rows:
        patterns = [compiled(row.pattern) for row in rows]
        sql.DECLARE.count(
            patterns=[row.pattern for row in rows],
            handlers=[row.handler for row in rows],
            queues=[row.queue for row in rows],
            priorities=[row.priority for row in rows],
            idempotents=[row.idempotent for row in rows],
            prefixes=[pattern.prefix for pattern in patterns],
            suffixes=[pattern.suffix for pattern in patterns],
            regexes=[pattern.regex for pattern in patterns],
        )


def _read() -> _State:
    # A starting worker's row names no release at first. Reading it before the releases counts the worker in either case.
    other = sql.UNBOUND_AND_LEGACY.row(limit=MAX_SUBSCRIPTIONS)
    return _State(
        known.view(fresh=True),
        sql.SUBSCRIPTIONS.rows(limit=MAX_SUBSCRIPTIONS),
        list(zip(other.handlers, other.patterns, strict=True)),
        other.has_legacy_worker,
    )


def _unrecorded_aliases(state: _State) -> dict[str, str]:
    """Return this code's name for each stored alias that no release knows, as a worker of 0.3.0 may have added."""
    unrecorded = {row.handler for row in state.stored} - names.first_names(state.view).keys()
    return {name: ours for name in sorted(unrecorded) if (ours := HANDLERS.resolve(name, None))}


def _first_names(state: _State, aliases: Mapping[str, str]) -> dict[str, str]:
    first = names.first_names(state.view)
    return {alias: first.get(name, name) for alias, name in aliases.items()} | first


def _in_force(view: known.View, first: Mapping[str, str]) -> dict[str, list[known.Found]]:
    """Return the declarations in force by first name, the one whose terms apply first."""
    rank = {release.fingerprint: nth for nth, release in enumerate(view.releases)}
    every = [found for name in sorted(view.names(HANDLERS.name)) for found in view.in_force(HANDLERS.name, name)]
    by_handler = defaultdict(list)
    for found in sorted(every, key=lambda found: rank[found.release.fingerprint]):
        by_handler[first[found.name]].append(found)
    return dict(by_handler)


def _wanted(state: _State, first: Mapping[str, str], removed: Collection[str]) -> set[Row]:
    """Return the whole table as it should be."""
    in_force, stored = _in_force(state.view, first), defaultdict(list)
    for row in state.rows:
        stored[first.get(row.handler, row.handler)].append(row)
    unbound = {(first.get(name, name), pattern) for name, pattern in state.unbound}
    wanted = {row for one in stored.keys() - in_force.keys() for row in stored[one] if row.handler not in removed}
    for handler, found in in_force.items():
        name, terms = found[0].name, [one.declaration.terms for one in found]
        patterns = {pattern for one in terms for pattern in one["patterns"] if (handler, pattern) not in unbound}
        idempotent = any(one["idempotent"] for one in terms)
        if state.has_legacy_worker and (rows := stored[handler]):
            name = min({row.handler for row in rows}, key=lambda one: (one == found[0].name, one))
            patterns |= {row.pattern for row in rows}
            idempotent = idempotent or any(row.idempotent for row in rows)
        wanted |= {Row(name, pattern, terms[0]["queue"], terms[0]["priority"], idempotent) for pattern in patterns}
    return wanted


def _undeclared(state: _State, first: Mapping[str, str]) -> set[str]:
    """Return the stored names that no deployed code can still declare."""
    if state.has_legacy_worker or (now := state.view.now) is None:
        return set()
    declaring = defaultdict(list)
    for release in state.view.releases:
        for name in release.declarations.get(HANDLERS.name, ()):
            declaring[first[name]].append(release)
    in_force = _in_force(state.view, first)
    recorded_since = min(release.deployed_at for release in state.view.releases)

    def is_undeclared(row: Any) -> bool:
        handler = first.get(row.handler, row.handler)
        if not (releases := declaring[handler]):  # A worker of 0.3.0 may have stored it, and be restarting.
            since = max(row.declared_at, recorded_since)
            return bool(now - (timezone.make_aware(since) if timezone.is_naive(since) else since) > known.GRACE)
        return handler not in in_force and not _may_return(releases)

    return {row.handler for row in state.stored} - {row.handler for row in state.stored if not is_undeclared(row)}


def _may_return(releases: Iterable[known.Release]) -> bool:
    """
    Return whether the workers of a handler that only these replaced releases declare may merely be restarting.

    If `migrate` has never seen the handler, it may exist only in the environment of some workers. A newer release without
    it then proves nothing.
    """
    releases = list(releases)
    return not any(release.is_migrated for release in releases) and any(release.state for release in releases)


def _is_absent(name: str, view: known.View) -> bool:
    """Return whether imports show that this code lacks a handler that would belong to it."""
    path = path_of(name, view.names(HANDLERS.name).get(name))
    if not is_ours(path):
        return False
    # Services that share an app need not declare the same handlers in it.
    installed = [config.name for config in apps.get_app_configs()]
    declaring = [release for release in view.releases if name in release.declarations.get(HANDLERS.name, ())]
    if declaring and all(release.is_other_service(installed) for release in declaring):
        return False
    parts = path.split(".")
    for module in (".".join(parts[:count]) for count in range(1, len(parts))):
        try:
            import_module(module)
        except (Exception, SystemExit) as error:  # Importing runs the project's code, which may raise anything.
            if isinstance(error, ModuleNotFoundError) and error.name == module:
                break
            return False
    # A named handler may have moved to any module that fails to import.
    return handler_at(name) is None and (name == path or not autodiscover(send_signal=False))
