"""
Find the name that a task or schedule had before its first rename, in any process.

If task `a` was renamed to `b` and then to `c`, the first name of `c` is "a". Default keys and schedules are stored under
it, so that they survive a rename.

Each release carries the first names forward, so they never change while a process runs. A process therefore reads the
releases only once.
"""

from __future__ import annotations

from contextlib import nullcontext

from django.db import ProgrammingError, connections, transaction

from django_pgbus.conf import database, is_test_run
from django_pgbus.storage.releases import known, own
from django_pgbus.storage.releases.kinds import Kind


class _Cache:
    view: known.View | None = None
    by_kind_and_name: dict[tuple[str, str], str] = {}


def of(kind: Kind, name: str) -> str:
    """Return the first name of something that this code declares. A process's first call runs one statement."""
    first_name = _Cache.by_kind_and_name.get((kind.name, name))
    if first_name is None:
        first_name = _find(kind, name)
        _Cache.by_kind_and_name[kind.name, name] = first_name
    return first_name


def view() -> known.View:
    """Return the releases as this process first read them."""
    # In a test run, never read lazily: the first test to get here would have one more query than the others. The
    # `migrate` that created the test database has already called `load()`.
    if _Cache.view is None and not is_test_run():
        load()
    return _Cache.view or known.View.empty()


def load() -> None:
    """Read the releases again. If they are not migrated or granted yet, nothing counts as renamed. Locks: none."""
    in_transaction = not connections[database()].get_autocommit()
    try:
        # The savepoint keeps a failed read from aborting the caller's transaction.
        with transaction.atomic(using=database()) if in_transaction else nullcontext():
            fresh_view = known.view(fresh=True)
    except ProgrammingError:  # The table does not exist, or this role may not read it.
        fresh_view = known.View.empty()
    _Cache.view = fresh_view
    _Cache.by_kind_and_name = {}


def forget() -> None:
    """Clear the cache, as if this process had never read the releases."""
    _Cache.view = None
    _Cache.by_kind_and_name = {}


def _find(kind: Kind, name: str) -> str:
    """Return the first name, which is `name` itself if nothing was renamed."""
    first_name = view().identity(kind.name, name).first_name
    if first_name is None:  # No release declares the name: this process was deployed before `migrate` ran.
        return _as_migrate_will_store_it(kind, name)
    if first_name == name or _is_reused(kind, first_name, former_owner=name):
        return name
    return first_name


def _as_migrate_will_store_it(kind: Kind, name: str) -> str:
    """Work out the first name from this code's aliases, as the next `migrate` will when it stores this release."""
    if not view().releases:  # With no earlier release, nothing can have been renamed.
        return name
    declaration = own.declarations(kind, view()).get(name)
    if declaration and declaration.first_name:
        return declaration.first_name
    return name


def _is_reused(kind: Kind, first_name: str, former_owner: str) -> bool:
    """
    Return whether this code declares something else under the first name of `former_owner`.

    Say `a` was renamed to `b`, and this code declares a new, unrelated `a`. Then `b` must not share the keys of that
    `a`.
    """
    stored_declarations = view().names(kind.name)
    declaration = stored_declarations.get(first_name, stored_declarations[former_owner])
    kind.resolve(first_name, declaration)  # This may import the name's module, which `declared()` then includes.
    return first_name in kind.declared()
