"""Find out what this process's code declares, and store that as a release."""

from __future__ import annotations

import hashlib
import json
import sys
from collections.abc import Iterable, Mapping
from typing import Any, Final

from django.apps import apps

from django_pgbus.postgres.values import from_microseconds
from django_pgbus.releases import known, sql
from django_pgbus.releases.kinds import Declaration, Kind

# The modules of each app that both `migrate` and workers import.
DISCOVERED: Final = ("streams", "handlers", "tasks", "schedules")


class Own:
    """The release that this worker has stored."""

    row: Mapping[str, str] | None = None


def fingerprint() -> str | None:
    """Return the fingerprint of this worker's release, or None if it has not stored one yet."""
    return Own.row["fingerprint"] if Own.row else None


def store_for_worker(kinds: Iterable[Kind]) -> None:
    """Store this worker's release, or restore its row after a failover. Locks: releases."""
    row = Own.row or _describe(kinds)
    first_seen_at = sql.STORE.row(**row, migrates=False).first_seen_at
    Own.row = row
    known.note_own(from_microseconds(first_seen_at))


def store_for_migrate(kinds: Iterable[Kind]) -> None:
    """Store this code as the newest release. Locks: releases."""
    sql.STORE.row(**_describe(kinds), migrates=True)
    known.view(fresh=True)


def forget() -> None:
    """Make this process one that has stored no release."""
    Own.row = None
    known.note_own(None)


def declarations(kind: Kind, view: known.View) -> dict[str, Declaration]:
    """Return what this code declares of one kind, with the earlier names of what it has renamed."""
    others: dict[str, Declaration | None] = {**dict.fromkeys(kind.stored()), **view.names(kind.name)}
    aliases: dict[str, list[str]] = {}
    ours = kind.declared().keys()
    new_functions = {name.rpartition(".")[2] for name in ours - others.keys()}
    renamed = {alias for name in ours if (other_declaration := others.get(name)) for alias in other_declaration.aliases}
    for other in sorted(others.keys() - ours):
        # Importing another service's module would declare its contents here. A new namesake suggests a renamed app.
        if _is_foreign(others[other], view) and other not in renamed and other.rpartition(".")[2] not in new_functions:
            continue
        if (name := kind.resolve(other, others[other])) not in {None, other}:
            aliases.setdefault(str(name), []).append(other)
    found = {}
    for name, declaration in (declared := kind.declared()).items():  # Resolving may have imported more.
        earlier = aliases.get(name, [])
        first = view.identity(kind.name, name).first_name
        if first == name and earlier and _is_late_alias(kind, view, name, earlier[0]):
            first = None
        if first is None and earlier:  # This is the release that renames it.
            first = view.identity(kind.name, earlier[0]).first_name or earlier[0]
        # A name that has been given to something else no longer identifies its former owner.
        if first is None or first in declared:
            first = ""
        found[name] = declaration._replace(first_name=first, aliases=tuple(earlier))
    return found


def _is_late_alias(kind: Kind, view: known.View, name: str, alias: str) -> bool:
    """Return whether workers have run `alias`, and only `migrate` has seen it become `name` without leaving an alias."""
    if not kind.allows_late_alias:
        return False
    if any({name, alias} <= release.declarations.get(kind.name, {}).keys() for release in view.releases):
        return False  # The two have existed side by side, so this is a merge.
    worked = [release.declarations.get(kind.name, {}) for release in view.releases if release.worked_at]
    has_run_alone = any(name in declared and not declared[name].first_name for declared in worked)
    return not has_run_alone and any(alias in declared for declared in worked)


def _is_foreign(declaration: Declaration | None, view: known.View) -> bool:
    """Return whether a declaration is in a module that is not imported, of an app that only other releases install."""
    if declaration is None or (module := declaration.module) in sys.modules:
        return False
    is_ours = known.is_in_apps(module, (config.name for config in apps.get_app_configs()))
    return not is_ours and any(release.covers(module) for release in view.releases)


def _describe(kinds: Iterable[Kind]) -> dict[str, str]:
    view, names = known.view(fresh=True), sorted(config.name for config in apps.get_app_configs())
    by_kind = {kind.name: declarations(kind, view) for kind in kinds}
    discovered = [f"{app}.{module}" for app in names for module in DISCOVERED]
    core = {
        kind: {
            name: declaration.terms
            for name, declaration in named.items()
            if known.is_in_apps(declaration.module, discovered)
        }
        for kind, named in by_kind.items()
    }
    return {
        "fingerprint": _hash([names, by_kind]),
        "core": _hash(core),
        "apps": json.dumps(names),
        "declarations": json.dumps(by_kind),
    }


def _hash(value: Any) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:32]
