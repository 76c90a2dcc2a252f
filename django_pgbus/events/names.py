"""
Identify a handler under all of its names.

A handler's first name is the name that it had before its first rename. Its event claims are stored under that name.
For example, after `shop.audit` is renamed to `shop.log` and kept as an alias, new claims still say `shop.audit`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from django_pgbus.events.declarations import HANDLERS
from django_pgbus.events.handlers import Handler, handler_named, handlers
from django_pgbus.storage.releases import known
from django_pgbus.tasks import lookup

# An entry never changes, because an event claim must be taken and completed under the same name.
_first_name_cache: Final[dict[str, str]] = {}


def first_names(view: known.View) -> dict[str, str]:
    """Return {name: first name} for the handlers of these releases, tracing renames through all releases and aliases."""
    return {name: identity.traced_first_name for name, identity in view.identities(HANDLERS.name).items()}


def remember(names: Mapping[str, str]) -> None:
    """Remember these first names, so that the jobs of their handlers need no statement to find them."""
    for name, first in names.items():
        _first_name_cache.setdefault(name, first)


def forget() -> None:
    """Empty this process's cache of first names, which is safe only while no handler is running."""
    _first_name_cache.clear()


def renamed() -> list[str]:
    """Return the names that handlers got through a rename, as far as this process knows them."""
    return sorted(name for name, first in _first_name_cache.copy().items() if name != first)


def _is_worker_or_child() -> bool:
    return known.has_own_release() or lookup.is_worker()


def first_name(name: str) -> str:
    """
    Return the name that a handler had before any rename.

    Workers and their child processes query it once per name. Other processes make no query, and return `name`
    unchanged.
    """
    if not _is_worker_or_child():
        return name
    if name not in _first_name_cache:
        recorded_names = first_names(known.view(fresh=True))
        remember({name: name} | recorded_names)  # A name that no release has recorded is its own first name.
    return _first_name_cache.get(name, name)


def handler_for(name: str) -> Handler | None:
    """
    Return this code's version of the handler that another release calls `name`, or None.

    During a deploy that renames a handler, a new worker can get jobs with the old name, and an old worker with the new one.
    """
    if not _is_worker_or_child():
        return None
    first = first_name(name)
    for handler in list(handlers.values()):
        if _first_name_cache.get(handler.stored_name, handler.stored_name) == first:
            return handler
    # No loaded handler has the same first name. The dotted path that the other release recorded for `name` may still lead
    # to the handler in this code, for example through an alias.
    declaration = known.view().names(HANDLERS.name).get(name)
    own_name = HANDLERS.resolve(name, declaration) if declaration else None
    return handler_named(own_name) if own_name else None
