"""
Find out what this process's code declares, and store that as a release.

The release also records renames. If a stored release declares `a`, and this code has `a = b`, then `a` is an alias of
`b`. It is also the first name of `b`, unless `a` had an earlier one. Keys and idempotency claims use the first name.
"""

from __future__ import annotations

import hashlib
import json
import sys
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from django.apps import apps

from django_pgbus.storage.postgres.values import from_microseconds
from django_pgbus.storage.releases import known, lookalikes, sql
from django_pgbus.storage.releases.kinds import Declaration, Kind, Terms
from django_pgbus.storage.releases.lookalikes import Lookalike
from django_pgbus.storage.releases.renames import Declared

# Both `migrate` and workers import these modules of each app, whatever else they import.
DISCOVERED_MODULES: Final = ("streams", "handlers", "tasks", "schedules")
FINGERPRINT_LENGTH: Final = 32


class _Row(NamedTuple):
    """The columns of `pgbus_releases` that describe the code."""

    fingerprint: str
    core: str
    apps: str
    declarations: str


class _Worker:
    stored_row: _Row | None = None


class _LastDescribed:
    lookalikes: Sequence[Lookalike] = ()  # those of the code that this process has described last


def fingerprint() -> str | None:
    """Return the fingerprint of this worker's release, or None if it has not stored one yet."""
    return _Worker.stored_row.fingerprint if _Worker.stored_row else None


def store_for_worker(kinds: Iterable[Kind]) -> None:
    """Store this worker's release, or restore its row after a failover. Locks: releases."""
    row = _Worker.stored_row or _describe(kinds)
    first_seen_at = sql.STORE.row(**row._asdict(), migrates=False).first_seen_at
    _Worker.stored_row = row
    known.set_own_first_seen_at(from_microseconds(first_seen_at))


def store_for_migrate(kinds: Iterable[Kind]) -> None:
    """Store this code as the newest release. Locks: releases."""
    row = _describe(kinds)
    sql.STORE.row(**row._asdict(), migrates=True)
    known.view(fresh=True)  # The cached view lacks this release.


def is_held_back(kind: Kind, name: str) -> bool:
    """Return whether the release that this process has stored leaves out a declaration, as a likely rename."""
    return any(
        found.is_held_back and (found.kind, found.new) == (kind.name, name) for found in _LastDescribed.lookalikes
    )


def replaced_by(kind: Kind, name: str) -> list[str]:
    """Return the idle declarations that a new one of this release replaces, except those that another may yet claim."""
    of_kind = [found for found in _LastDescribed.lookalikes if found.kind == kind.name]
    awaited = {found.old for found in of_kind if found.is_held_back}
    return [found.old for found in of_kind if found.new == name and found.forgets and found.old not in awaited]


def rename_warnings() -> list[str]:
    """Return a text about each likely rename in the release that this process has stored."""
    return [
        f"Skipped {found.new}. {found.explain()}" if found.is_held_back else found.explain()
        for found in _LastDescribed.lookalikes
    ]


def find_lookalikes(kinds: Iterable[Kind], view: known.View) -> list[Lookalike]:
    """Return the likely renames in this code, without storing anything. Locks: none."""
    return [found for kind in kinds if kind.renaming for found in lookalikes.find(kind, declarations(kind, view), view)]


def forget() -> None:
    """Reset this process's state, as if it had stored no release."""
    _Worker.stored_row = None
    _LastDescribed.lookalikes = ()
    known.set_own_first_seen_at(None)


def _describe(kinds: Iterable[Kind]) -> _Row:
    view = known.view(fresh=True)
    app_names = sorted(config.name for config in apps.get_app_configs())
    by_kind = {}
    found = []
    for kind in kinds:
        by_kind[kind.name] = declarations(kind, view)
        found += lookalikes.find(kind, by_kind[kind.name], view)
    lookalikes.hold_back(found, by_kind)
    _LastDescribed.lookalikes = found
    return _Row(
        fingerprint=_hash([app_names, by_kind]),
        core=_core_hash(app_names, by_kind),
        apps=json.dumps(app_names),
        declarations=json.dumps(by_kind),
    )


def _core_hash(app_names: Sequence[str], by_kind: Mapping[str, Declared]) -> str:
    """Hash only the terms from the discovered modules, so that `migrate` and the workers of the same code agree."""
    discovered_modules = [f"{app}.{module}" for app in app_names for module in DISCOVERED_MODULES]
    terms_by_kind: dict[str, dict[str, Terms]] = {}
    for kind, declared in by_kind.items():
        terms_by_kind[kind] = {
            name: declaration.terms
            for name, declaration in declared.items()
            if known.is_in_apps(declaration.module, discovered_modules)
        }
    return _hash(terms_by_kind)


def _hash(value: Any) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:FINGERPRINT_LENGTH]


def declarations(kind: Kind, view: known.View) -> dict[str, Declaration]:
    """Return what this code declares of one kind, with the earlier names of what it has renamed."""
    aliases_by_name = _find_aliases(kind, view)
    declared = kind.declared()  # Read this second, because the search for aliases may import more modules.
    with_renames = {}
    for name, declaration in declared.items():
        aliases = aliases_by_name.get(name, [])
        first_name = _first_name(kind, view, name, aliases)
        # Store "" for "same as the current name". This test covers two cases: the declaration was never renamed, or
        # this code declares something else under its first name. In the second case, the two must not share that name.
        if first_name in declared:
            first_name = ""
        with_renames[name] = declaration._replace(first_name=first_name, aliases=tuple(aliases))
    return with_renames


def _find_aliases(kind: Kind, view: known.View) -> dict[str, list[str]]:
    """Look up the stored names that this code does not declare. Return those that lead somewhere, by their new name."""
    # A stored name that no release declares has no declaration.
    stored: dict[str, Declaration | None] = dict.fromkeys(kind.stored())
    stored.update(view.names(kind.name))
    own_names = kind.declared().keys()
    new_functions = {_function_name(name) for name in own_names - stored.keys()}
    recorded_aliases = _recorded_aliases(own_names, stored)

    aliases_by_name: dict[str, list[str]] = {}
    for old_name in sorted(stored.keys() - own_names):
        # `resolve()` may import the old name's module. If that belongs to an app that this project does not install, it
        # is probably another service's, and importing it would declare that service's tasks here. Take that risk only if
        # the app seems to have been renamed: a release has recorded the old name as an alias, or this code has a new
        # function of the same name.
        may_be_renamed = old_name in recorded_aliases or _function_name(old_name) in new_functions
        if _is_in_uninstalled_app(stored[old_name], view) and not may_be_renamed:
            continue
        new_name = kind.resolve(old_name, stored[old_name])
        if new_name is not None and new_name != old_name:
            aliases_by_name.setdefault(str(new_name), []).append(old_name)
    return aliases_by_name


def _function_name(path: str) -> str:
    return path.rpartition(".")[2]


def _recorded_aliases(names: Iterable[str], stored: Mapping[str, Declaration | None]) -> set[str]:
    """Return the aliases that the stored releases list for these names."""
    aliases: set[str] = set()
    for name in names:
        if declaration := stored.get(name):
            aliases.update(declaration.aliases)
    return aliases


def _is_in_uninstalled_app(declaration: Declaration | None, view: known.View) -> bool:
    """Return whether a declaration is in a module that is not imported, of an app that only other releases install."""
    if declaration is None or declaration.module in sys.modules:
        return False
    installed_apps = (config.name for config in apps.get_app_configs())
    if known.is_in_apps(declaration.module, installed_apps):
        return False
    return any(release.has_app_of(declaration.module) for release in view.releases)


def _first_name(kind: Kind, view: known.View, name: str, aliases: Sequence[str]) -> str:
    """
    Return the name that a declaration had before its first rename, which may be its current name.

    `aliases` are the old names that lead to the declaration in this code. What a stored release has recorded normally
    stands, because keys and idempotency claims may already be stored under that name.
    """
    recorded_first_name = view.identity(kind.name, name).first_name  # None if no stored release declares `name`
    if not aliases:
        return name if recorded_first_name is None else recorded_first_name

    alias = aliases[0]
    if recorded_first_name is None or (recorded_first_name == name and _is_late_alias(kind, view, name, alias)):
        # This is the first release to record the rename.
        return view.identity(kind.name, alias).first_name or alias
    return recorded_first_name


def _is_late_alias(kind: Kind, view: known.View, name: str, alias: str) -> bool:
    """
    Return whether `alias` can still become the first name of `name`, although a release has stored `name` without it.

    Say a handler's app is renamed without an alias. `migrate` stores the release and warns, and the developer adds one.
    The first name may still change, provided that workers have run the old name and none has run the new one on its own.
    """
    if not kind.allows_late_alias:  # Processes other than workers may already have stored something under the new name.
        return False
    for release in view.releases:
        declared = release.declared(kind.name)
        if name in declared and alias in declared:
            return False  # The two have existed side by side, so this is a merge and not a rename.

    declared_by_workers = [release.declared(kind.name) for release in view.releases if release.worked_at]
    for declared in declared_by_workers:
        if name in declared and not declared[name].first_name:
            return False  # A worker may have stored something under the new name.
    return any(alias in declared for declared in declared_by_workers)
