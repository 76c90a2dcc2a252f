"""
Read the stored releases, and decide whose declarations are in force.

A release is awaited from its `migrate` until its first worker starts, running while a worker runs it, and recent for a
while afterwards (see `State`). A running release is in force. An awaited or recent one is in force until a newer release
of the same service replaces it. Several services, which are projects with different apps, may share the database.

Many containers run `migrate` whenever they start. A `migrate` of code that workers have run before may therefore be a
rollback or only a restart, and leaves the releases that were deployed in between in force for an hour.
"""

from __future__ import annotations

import contextlib
import math
import time
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from enum import IntEnum
from typing import Any, Final, NamedTuple

from django_pgbus.storage.postgres.values import from_microseconds
from django_pgbus.storage.releases import contents, renames, sql
from django_pgbus.storage.releases.kinds import Declaration, Terms
from django_pgbus.storage.releases.renames import Identity
from django_pgbus.utils.timezones import aware_in_default_zone

GRACE: Final = timedelta(hours=1)
MAX_WAIT: Final = timedelta(hours=24)
MAX_RELEASES: Final = 100
CACHE_SECONDS: Final = 2.0
RECENT_VIEW_SECONDS: Final = 60.0


class State(IntEnum):
    """How far a release is in use."""

    GONE = 0  # none of the others
    RECENT = 1  # for `GRACE` after its last worker has stopped, as its workers may only be restarting
    AWAITED = 2  # from its `migrate` until its first worker starts, for `MAX_WAIT` at most
    RUNNING = 3


@dataclass(frozen=True, slots=True)
class Release:
    """A stored release. `migrate` and the workers of the same code may each have stored one."""

    fingerprint: str
    apps: tuple[str, ...]
    declarations: Mapping[str, Mapping[str, Declaration]]  # by kind and name
    state: State
    deployed_at: datetime
    is_migrated: bool = False
    code_first_seen_at: datetime | None = None  # None until a worker has run this code
    worked_at: datetime | None = None  # The dispatcher renews it every few minutes while a worker runs it.

    @property
    def dates_from(self) -> datetime:
        """Return when the code first appeared. Unlike `deployed_at`, an old container's `migrate` does not renew it."""
        return self.code_first_seen_at or self.deployed_at

    def has_app_of(self, module: str) -> bool:
        """Return whether the module belongs to one of the release's apps."""
        return is_in_apps(module, self.apps)

    def is_other_service(self, apps: Iterable[str]) -> bool:
        """Return whether the release and code with these apps each have an app that the other lacks."""
        own_apps = set(self.apps)
        other_apps = set(apps)
        return not own_apps.issubset(other_apps) and not other_apps.issubset(own_apps)

    def is_same_service(self, apps: Collection[str], module: str) -> bool:
        """Return whether code with these apps takes the place of what the release declares in this module."""
        if is_in_apps(module, apps):
            return not self.is_other_service(apps)
        return set(self.apps).issubset(apps)

    def declared(self, kind: str) -> Mapping[str, Declaration]:
        """Return the release's declarations of one kind, by name."""
        return self.declarations.get(kind, {})


class StoredDeclaration(NamedTuple):
    """A declaration, with its name and the release that has it."""

    release: Release
    name: str
    declaration: Declaration


@dataclass(frozen=True, slots=True)
class View:
    """The stored releases at the database's time `now`, highest precedence first."""

    releases: tuple[Release, ...]
    now: datetime | None  # None if there are no releases
    # Cached, because finding the identities reads every declaration of every release.
    _identities: dict[str, dict[str, Identity]] = field(default_factory=dict, repr=False, compare=False)

    @classmethod
    def empty(cls) -> View:
        """Return a view without releases."""
        return cls(releases=(), now=None)

    def followed_by(self, releases: tuple[Release, ...], now: datetime | None) -> View:
        """Return a later view. It keeps the cached identities, unless a release has changed its place or state."""
        old_states = [(release.fingerprint, release.state) for release in self.releases]
        new_states = [(release.fingerprint, release.state) for release in releases]
        if new_states == old_states:
            return View(releases, now, self._identities)
        return View(releases, now)

    def names(self, kind: str) -> dict[str, Declaration]:
        """Return everything of this kind that any release declares, whether or not it is in force."""
        declarations: dict[str, Declaration] = {}
        for release in reversed(self.releases):  # A release of higher precedence overwrites the others.
            declarations.update(release.declared(kind))
        return declarations

    def identity(self, kind: str, name: str) -> Identity:
        """Return the first name and the other names of a declaration that may have been renamed."""
        return self.identities(kind).get(name) or Identity.unknown(name)

    def identities(self, kind: str) -> Mapping[str, Identity]:
        """Return the identity of every name of this kind that a release mentions."""
        if kind not in self._identities:
            # If releases disagree on a rename, the first in this order decides: those that are not gone, then the gone
            # ones. Within each part, a release that was replaced before any worker ran it comes last.
            in_use_first = sorted(
                self.releases, key=lambda release: (release.state is State.GONE, self._was_skipped(release))
            )
            self._identities[kind] = renames.identities(
                by_precedence=[release.declared(kind) for release in self.releases],
                in_use_first=[release.declared(kind) for release in in_use_first],
            )
        return self._identities[kind]

    def _was_skipped(self, release: Release) -> bool:
        """Return whether no worker has run a release, and a later one has been deployed."""
        return release.worked_at is None and any(other.deployed_at > release.deployed_at for other in self.releases)

    def in_force(self, kind: str, name: str) -> list[StoredDeclaration]:
        """Return the declarations of this name that are in force, highest precedence first."""
        declarations = []
        for release in self.releases:
            if release.state is State.GONE:
                continue
            declaration = release.declared(kind).get(name)
            if declaration is None:
                continue
            if release.state is State.RUNNING or not self._is_replaced(release, declaration.module):
                declarations.append(StoredDeclaration(release, name, declaration))
        return declarations

    def _is_replaced(self, release: Release, module: str) -> bool:
        """Return whether a newer release of the same service has replaced what `release` declares in this module."""
        for other in self.releases:
            if other.state is State.GONE or other.deployed_at <= release.deployed_at:
                continue
            # Several services may share the database. A release that lacks the module's whole app may be one of them.
            lacks_the_app = release.has_app_of(module) and not other.has_app_of(module)
            if lacks_the_app or release.is_other_service(other.apps):
                continue
            if not self._may_be_restart(other, release):
                return True
        return False

    def _may_be_restart(self, migrated_later: Release, release: Release) -> bool:
        """Return whether the later `migrate` may come from an old container that `release` is yet to replace."""
        if migrated_later.code_first_seen_at is None or migrated_later.code_first_seen_at >= release.deployed_at:
            return False  # Only code that has run, and that is older than `release`, can be in an old container.
        # `migrated_later` is older code that was migrated again. For an hour that counts as a restart, and afterwards
        # as a rollback, which replaces `release`. If `release` is recent, it will be gone within an hour anyway.
        if release.state is State.RECENT or self.now is None:
            return True
        return self.now - aware_in_default_zone(migrated_later.deployed_at) < GRACE


class _Cache:
    view = View.empty()
    read_at_monotonic = -math.inf
    own_first_seen_at: datetime | None = None


def view(*, fresh: bool = False) -> View:
    """Return the stored releases, as of two seconds ago at most. Locks: none."""
    if fresh or time.monotonic() - _Cache.read_at_monotonic > CACHE_SECONDS:
        started_at = time.monotonic()
        _Cache.view = _read(_Cache.view)
        _Cache.read_at_monotonic = started_at
    return _Cache.view


def recent_view() -> View:
    """
    Return the stored releases as of a minute ago at most, or as they were last read if no query is possible. Locks: none.

    This is for code that describes a failure, which may run on an event loop, in a broken transaction or in an outage.
    """
    if time.monotonic() - _Cache.read_at_monotonic > RECENT_VIEW_SECONDS:
        with contextlib.suppress(Exception):
            view()
    return _Cache.view


def states() -> set[tuple[str, State]]:
    """Return a value that changes with a deploy, so that the scans of parked jobs know to look again. Locks: none."""
    return {(release.fingerprint, release.state) for release in view().releases}


def set_own_first_seen_at(first_seen_at: datetime | None) -> None:
    """Record when this worker's release was first seen, or with None that the process is no worker. Clear the cache."""
    _Cache.own_first_seen_at = first_seen_at
    _Cache.view = View.empty()
    _Cache.read_at_monotonic = -math.inf


def has_own_release() -> bool:
    """Return whether this process is a worker that has stored its release."""
    return _Cache.own_first_seen_at is not None


def own_first_seen_at() -> datetime | None:
    """Return when this worker's release was first seen, or None if the process is no worker."""
    return _Cache.own_first_seen_at


def is_removed(kind: str, name: str, enqueued_at: datetime, has: Callable[[Terms], bool] = lambda terms: True) -> bool:
    """
    Return whether a rule that a job has stored, and that this process lacks, has been removed from the code.

    False means that the rule may belong to other code that is running or being deployed. `has` takes the terms of a
    declaration of this kind and name, and returns whether they include the rule, such as a task's limit.
    """
    if _Cache.own_first_seen_at is None:  # Only a worker concludes that something was removed.
        return False
    current_view = view()
    if current_view.now is None:  # No release is stored.
        return False
    enqueued_at = aware_in_default_zone(enqueued_at)
    job_age = current_view.now - enqueued_at

    declarations = current_view.in_force(kind, name)
    declaring_states = [stored.release.state for stored in declarations if has(stored.declaration.terms)]
    if State.RUNNING in declaring_states:
        return False
    if declaring_states:  # An awaited or recent release has the rule, and its workers may yet start.
        return job_age > MAX_WAIT
    if enqueued_at < _Cache.own_first_seen_at:
        return True  # Older code has enqueued the job, and this release has dropped the rule.
    # The job is newer than this worker's release. It may come from a web process with newer code, which stores no
    # release. Allow an hour for the `migrate` or a worker of that code to store one.
    return job_age > GRACE


def is_in_apps(module: str, apps: Iterable[str]) -> bool:
    """Return whether a module belongs to one of these apps."""
    return any(f"{module}.".startswith(f"{app}.") for app in apps)


def _read(previous: View) -> View:
    """Read the releases. The declarations of those in the previous view are reused, because they never change."""
    cached = {
        release.fingerprint: contents.Contents(release.apps, release.declarations) for release in previous.releases
    }
    rows = sql.RELEASES.rows(cached=list(cached), limit=MAX_RELEASES)
    contents_by_fingerprint = contents.read(rows, cached)

    releases = []
    for row in rows:
        # `migrate` and the workers of the same code may import different modules. They then store several releases,
        # whose `core` hashes are equal.
        same_code = [other for other in rows if other.core == row.core]
        releases.append(_release(row, contents_by_fingerprint[row.fingerprint], same_code))
    releases.sort(key=_precedence, reverse=True)

    now = from_microseconds(rows[0].clock) if rows else None
    return previous.followed_by(tuple(releases), now)


def _release(row: Any, row_contents: contents.Contents, same_code: Sequence[Any]) -> Release:
    """Build a release from its row. `same_code` has the rows of all releases of the same code, including this one."""
    has_code_run = any(other.worked_at for other in same_code)
    return Release(
        fingerprint=row.fingerprint,
        apps=row_contents.apps,
        declarations=row_contents.declarations_by_kind,
        state=_state(row, same_code),
        deployed_at=row.deployed_at,
        is_migrated=row.migrated_at is not None,
        code_first_seen_at=row.first_seen_at if has_code_run else None,
        worked_at=aware_in_default_zone(row.worked_at) if row.worked_at else None,
    )


def _state(row: Any, same_code: Sequence[Any]) -> State:
    """Return the state of a row's release. `same_code` has the rows of all releases of the same code."""
    if row.is_live:  # A process of this release is sending heartbeats, or is being replaced.
        return State.RUNNING

    # `migrate` and the workers of the same code may store different releases. No worker ever runs the one from
    # `migrate`, so it is judged by when the workers of that code last ran.
    worked_at = _last_worked_at(same_code if row.worked_at is None else [row])
    no_worker_since_migrate = row.migrated_at and (worked_at is None or worked_at < row.migrated_at)
    if no_worker_since_migrate:
        return State.AWAITED if row.now - row.migrated_at < MAX_WAIT else State.GONE
    if worked_at and row.now - worked_at < GRACE:
        return State.RECENT
    return State.GONE


def _last_worked_at(rows: Iterable[Any]) -> datetime | None:
    """Return when a worker last ran one of these releases, or None if none ever has."""
    times = [row.now if row.is_live else row.worked_at for row in rows if row.worked_at]
    return max(times, default=None)


def _precedence(release: Release) -> tuple[bool, bool, datetime, State]:
    """
    Return a sort key that is highest for the release whose options apply if the releases disagree.

    Running releases and awaited new code rank highest, then awaited old code, then the rest. Within each of these, the
    release that was deployed last wins.
    """
    is_running = release.state is State.RUNNING
    is_awaited = release.state is State.AWAITED
    # An old container's `migrate` makes old code awaited, but its workers may never start. It ranks below running code.
    is_new_code = release.code_first_seen_at is None
    is_current = is_running or (is_awaited and is_new_code)
    # Releases of the same code can have the same `deployed_at`. The state breaks that tie.
    return is_current, is_running or is_awaited, release.deployed_at, release.state
