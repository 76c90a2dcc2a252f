"""
Find the name that a task or schedule had before its first rename, in any process.

Each release carries the first names forward, so they never change while a process runs. It reads the releases once.
"""

from __future__ import annotations

from contextlib import nullcontext

from django.db import ProgrammingError, connections, transaction

from django_pgbus.conf import database, is_test_run
from django_pgbus.releases import known, own
from django_pgbus.releases.kinds import Kind


class _Cache:
    view: known.View | None = None
    names: dict[tuple[str, str], str] = {}


def of(kind: Kind, name: str) -> str:
    """Return the first name of something that this code declares. A process's first call runs one statement."""
    if (first := _Cache.names.get((kind.name, name))) is None:
        first = _Cache.names[kind.name, name] = _find(kind, name) or name
    return first


def view() -> known.View:
    """Return the releases as this process first read them."""
    # A test's number of queries must not depend on the tests before it. Its `migrate` has called `load()`.
    if _Cache.view is None and not is_test_run():
        load()
    return _Cache.view or known.View((), None)


def load() -> None:
    """Read the releases again. If they are not migrated or granted yet, nothing counts as renamed. Locks: none."""
    in_transaction = not connections[database()].get_autocommit()
    try:
        with transaction.atomic(using=database()) if in_transaction else nullcontext():
            found = known.view(fresh=True)
    except ProgrammingError:
        found = known.View((), None)
    _Cache.view, _Cache.names = found, {}


def forget() -> None:
    """Make this process one that has not read the releases."""
    _Cache.view, _Cache.names = None, {}


def _find(kind: Kind, name: str) -> str:
    first = view().identity(kind.name, name).first_name
    if first is None:  # This process was deployed before `migrate` ran.
        found = own.declarations(kind, view()).get(name) if view().releases else None
        return found.first_name if found else ""
    if first == name:
        return name
    # As in `own.declarations()`, a name that has been given to something else no longer identifies its former owner.
    names = view().names(kind.name)
    kind.resolve(first, names.get(first, names[name]))
    return "" if first in kind.declared() else first
