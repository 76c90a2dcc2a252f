"""
Find the handlers that seem to have moved without a name or an alias, so that `migrate` can warn of them.

The old and the new handler stay separate. Merging two that only look alike would lose the events of one.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from typing import NamedTuple

from django.apps import apps

from django_pgbus.events import names, subscriptions
from django_pgbus.events.declarations import HANDLERS, is_ours, path_of
from django_pgbus.releases import known


class _Subscriber(NamedTuple):
    """A handler of this code or of another release."""

    name: str
    path: str
    patterns: set[str]


def warnings() -> list[str]:
    """Return a warning for each likely move. Call this after storing the release, and before its subscriptions."""
    return [
        f"Warning: the event handler {old.path} seems to have moved to {new.path} without keeping its name or leaving "
        "an alias. Both get each event until the old workers have stopped, and the new one does not know which events "
        "the old one has handled.\n"
        f'  If they are the same handler, pass name="{old.name}" to its @subscribe, and run migrate again before you '
        "start the new workers."
        for old, new in _likely_moves(known.view())
    ]


def _likely_moves(view: known.View) -> Iterator[tuple[_Subscriber, _Subscriber]]:
    """Yield each subscribed handler that this code lacks, with each handler that may have taken its place."""
    stored_patterns: defaultdict[str, set[str]] = defaultdict(set)
    for row in subscriptions.stored():
        stored_patterns[row.handler].add(row.pattern)
    own_handlers = [
        _Subscriber(name, path_of(name, declaration), set(declaration.terms["patterns"]))
        for name, declaration in HANDLERS.declared().items()
    ]
    first_names = names.first_names(view)

    def first_name(name: str) -> str:
        return first_names.get(name, name)

    own_first_names = {first_name(subscriber.name) for subscriber in own_handlers}
    for name, patterns in stored_patterns.items():
        if first_name(name) in own_first_names:
            continue
        old = _Subscriber(name, path_of(name, view.names(HANDLERS.name).get(name)), patterns)
        releases = [release for release in view.releases if name in release.declarations.get(HANDLERS.name, ())]

        # A handler that has existed beside the old one cannot have taken its place.
        ruled_out = {first_name(other) for release in releases for other in release.declarations[HANDLERS.name]}
        if _may_belong_to_other_service(old, releases):
            # The old handler is either another service's, or was in an app that has been renamed. Only the second is a
            # move, but both look the same. Rule out the handlers that are already subscribed, so that the warning appears
            # once and not at every `migrate`.
            ruled_out.update(map(first_name, stored_patterns))

        for new in own_handlers:
            if first_name(new.name) not in ruled_out and _look_alike(old, new):
                yield old, new


def _may_belong_to_other_service(handler: _Subscriber, releases: list[known.Release]) -> bool:
    """`releases` are those that declare the handler. If there are none, its service is unknown, so return True."""
    installed_apps = [config.name for config in apps.get_app_configs()]
    return not is_ours(handler.path) or all(release.is_other_service(installed_apps) for release in releases)


def _look_alike(old: _Subscriber, new: _Subscriber) -> bool:
    """Return whether `new` seems to be `old` after a move to another module, or after a rename within its module."""
    old_module, _, old_function = old.path.rpartition(".")
    new_module, _, new_function = new.path.rpartition(".")
    if old_function == new_function:
        return bool(old.patterns & new.patterns)
    return old_module == new_module and old.patterns == new.patterns
