"""
Build the declarations of the stored releases from the differences between them.

Renames and the wait for missing code also depend on releases that are long gone. But a deploy changes few declarations,
so a process reads only those, and the releases share the objects for all others. Nothing may modify these objects.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from django_pgbus.releases.kinds import Declaration
from django_pgbus.releases.renames import Declared


class Contents(NamedTuple):
    """The part of a release that never changes."""

    apps: tuple[str, ...]
    declarations: Mapping[str, Declared]  # by kind


def read(rows: Iterable[Any], cached: Mapping[str, Contents]) -> dict[str, Contents]:
    """Return the contents for each row of `sql.RELEASES`, by fingerprint."""
    found = {}
    previous = Contents((), {})
    for row in sorted(rows, key=lambda row: row.nth):
        previous = found[row.fingerprint] = cached.get(row.fingerprint) or _parse(row.contents, previous)
    return found


def _parse(contents: str, previous: Contents) -> Contents:
    apps, kinds = json.loads(contents)
    declarations = {kind: _apply(changes, previous.declarations.get(kind, {})) for kind, changes in kinds.items()}
    return Contents(tuple(apps), declarations)


def _apply(changes: Mapping[str, Any] | None, previous: Declared) -> Declared:
    if not changes:
        return previous
    declared = dict(previous)
    for name, stored in changes.items():
        if stored is None:
            del declared[name]
        else:
            module, terms, first_name, aliases, *_ = stored
            declared[name] = Declaration(module, terms, first_name, tuple(aliases))
    # Restore the order of jsonb. It breaks ties between renames, on which all processes must agree.
    return {name: declared[name] for name in sorted(declared, key=lambda name: (len(name.encode()), name))}
