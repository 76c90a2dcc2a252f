"""
Identify a handler under all of its names.

A handler's *first name* is the name that it had before its first rename. Its idempotency claims are stored under that name.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from django_pgbus.events.declarations import HANDLERS
from django_pgbus.events.handlers import Handler, handlers
from django_pgbus.releases import known
from django_pgbus.tasks import lookup

# An entry never changes, because a claim must be completed under the name with which it was taken.
_remembered: Final[dict[str, str]] = {}


def first_names(view: known.View) -> dict[str, str]:
    """Return the first name for every name and alias of a handler in these releases."""
    return {name: identity.traced_first_name for name, identity in view.identities(HANDLERS.name).items()}


def remember(names: Mapping[str, str]) -> None:
    """Remember these first names, so that the jobs of their handlers need no statement to find them."""
    for name, first in names.items():
        _remembered.setdefault(name, first)


def forget() -> None:
    """Forget all first names. No handler may be running."""
    _remembered.clear()


def renamed() -> list[str]:
    """Return the remembered names that are not first names."""
    return sorted(name for name, first in _remembered.copy().items() if name != first)


def first_name(name: str) -> str:
    """Return a handler's first name. A worker or its child reads the releases once for a name that is new to it."""
    if not (known.has_own_release() or lookup.is_worker()):
        return name
    if name not in _remembered:
        remember({name: name, **first_names(known.view(fresh=True))})
    return _remembered.get(name, name)


def handler_for(name: str) -> Handler | None:
    """Return this code's version of a handler that another release has under an earlier or later name, or None."""
    if not (known.has_own_release() or lookup.is_worker()):
        return None
    first, loaded = first_name(name), list(handlers.values())
    if same := next((one for one in loaded if _remembered.get(one.stored_name, one.stored_name) == first), None):
        return same
    declaration = known.view().names(HANDLERS.name).get(name)
    resolved = declaration and HANDLERS.resolve(name, declaration)
    return next((one for one in list(handlers.values()) if one.stored_name == resolved), None)
