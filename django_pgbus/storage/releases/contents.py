"""
Build the declarations of the stored releases from the differences between them.

Renames and the wait for missing code also depend on releases that are long gone. But a deploy changes few declarations,
so a process reads only those, and the releases share the objects for all others. Nothing may modify these objects.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from django_pgbus.storage.releases.kinds import Declaration
from django_pgbus.storage.releases.renames import Declared


class Contents(NamedTuple):
    """The part of a release that never changes."""

    apps: tuple[str, ...]
    declarations_by_kind: Mapping[str, Declared]


def read(rows: Iterable[Any], cached: Mapping[str, Contents]) -> dict[str, Contents]:
    """
    Return the contents for each row of `sql.RELEASES`, by fingerprint.

    `cached` has the contents that this process has read before. The rows of those releases come without `contents`.
    """
    by_fingerprint = {}
    previous = Contents(apps=(), declarations_by_kind={})
    # A row holds only its changes to the row with the previous `nth`, and nothing at all if its release is cached.
    for row in sorted(rows, key=lambda row: row.nth):
        contents = cached.get(row.fingerprint) or _parse(row.contents, previous)
        by_fingerprint[row.fingerprint] = contents
        previous = contents
    return by_fingerprint


def _parse(text: str, previous: Contents) -> Contents:
    """
    Return the contents of a release, given the JSON of its apps and its changes to the previous release.

    For example:

        [["shop"], {"task": {"shop.tasks.added": [module, terms, first name, aliases], "shop.tasks.removed": null},
                    "handler": null}]

    A kind without changes is null, as "handler" is here.
    """
    apps, changes_by_kind = json.loads(text)
    declarations = {}
    for kind, changes in changes_by_kind.items():
        declarations[kind] = _apply(changes, previous.declarations_by_kind.get(kind, {}))
    return Contents(tuple(apps), declarations)


def _apply(changes: Mapping[str, Any] | None, previous: Declared) -> Declared:
    """Return the declarations of one kind after `changes`, in which None means that a name was removed."""
    if not changes:
        return previous
    declared = dict(previous)
    for name, fields in changes.items():
        if fields is None:
            del declared[name]
        else:
            module, terms, first_name, aliases, *_unknown_fields = fields
            declared[name] = Declaration(module, terms, first_name, tuple(aliases))
    # When renames conflict, the order of the names decides. All processes must agree on it, whichever changes they have
    # applied, so sort the names as PostgreSQL sorts the keys of a jsonb object.
    return {name: declared[name] for name in sorted(declared, key=_jsonb_key_order)}


def _jsonb_key_order(name: str) -> tuple[int, str]:
    return len(name.encode()), name
