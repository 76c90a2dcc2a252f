"""
What a release declares about its event handlers. See `storage/releases/`.

A release stores each handler's options (`Terms`) under its `name=`, or else under its dotted path.
"""

from __future__ import annotations

import contextlib
from typing import Any, Final

from django.apps import apps

from django_pgbus.concurrency.tenants import DeclaredLimit
from django_pgbus.events import sql
from django_pgbus.events.handlers import Handler, handler_at, handler_named, handlers, loaded_handler_at
from django_pgbus.events.topics import matches
from django_pgbus.exceptions import InvalidTopic
from django_pgbus.storage.releases import known, lookalikes
from django_pgbus.storage.releases.kinds import Declaration, Kind, Renaming, Terms
from django_pgbus.storage.releases.known import is_in_apps

MAX_SUBSCRIPTIONS: Final = 10_000
MAX_SEARCHED: Final = 250_000  # the copies or claims of each table that are searched for those of a lost handler

# When `_own_name_of()` looks for another release's handler, it may import a module, which registers all handlers in it. They
# are listed here by path and left out of this release, because the module may be a stale file from before a rollback.
_imported_for_lookup: Final[dict[str, Handler]] = {}


def terms_of(handler: Handler) -> Terms:
    """Return what to store. The path is included, because it identifies the handler if its `name` changes."""
    terms: dict[str, Any] = {
        "patterns": sorted(handler.patterns),
        "queue": handler.queue,
        "priority": handler.priority,
        "idempotent": handler.idempotent,
        "path": handler.path,
    }
    if handler.limit:
        terms[handler.limit.option] = handler.limit.bind(key="", name="").terms()
    return {**terms, "sensitive": sorted(handler.policy.sensitive)} if handler.policy.sensitive else terms


def declared_limits() -> list[DeclaredLimit]:
    """Return the concurrency limits of the imported handlers, which can share their keys with tasks."""
    return [DeclaredLimit(HANDLERS, one.stored_name, one.limit) for one in list(handlers.values()) if one.limit]


def covers(terms: Terms, topic: str) -> bool:
    """Return whether a release's version of a handler can take a job of this topic."""
    return any(matches(pattern, topic) for pattern in terms["patterns"])


def sensitive_keys(topic: str | None) -> tuple[str, ...]:
    """
    Return the payload keys that any handler of a topic declares sensitive, in this process or in a stored release.

    All of them get the same payload, so each must hide the others' secrets. If the topic is unknown, every handler counts.
    """
    all_terms = [terms_of(handler) for handler in list(handlers.values()) if handler.policy.sensitive]
    all_terms += [declaration.terms for declaration in known.recent_view().names(HANDLERS.name).values()]
    declaring = [terms for terms in all_terms if "sensitive" in terms]
    if topic is not None:
        with contextlib.suppress(InvalidTopic):  # SQL can store any topic.
            declaring = [terms for terms in declaring if covers(terms, topic)]
    return tuple(dict.fromkeys(key for terms in declaring for key in terms["sensitive"]))


def path_of(name: str, declaration: Declaration | None) -> str:
    """Return the dotted path that a handler had in the release that declared it."""
    return str(declaration.terms.get("path", name)) if declaration else name


def is_ours(path: str) -> bool:
    """Return whether a dotted path lies in one of this process's installed apps."""
    return is_in_apps(path, (config.name for config in apps.get_app_configs()))


def _declared() -> dict[str, Declaration]:
    """Return the handlers of this process's release, by name. Only the test helpers register one without patterns."""
    return {
        handler.stored_name: Declaration(handler.target.__module__, terms_of(handler))
        for handler in list(handlers.values())
        if handler.patterns and _imported_for_lookup.get(handler.path) is not handler
    }


def _import_for_lookup(path: str) -> Handler | None:
    """Return the handler at `path`, or None. Mark the handlers that importing it registers, for `_declared()` to omit."""
    loaded_before = set(handlers)
    # Never import another service's module, because that would subscribe its handlers here.
    handler = handler_at(path) if is_ours(path) else loaded_handler_at(path)
    for new_path in set(handlers) - loaded_before:
        _imported_for_lookup[new_path] = handlers[new_path]
    return handler


def _own_name_of(name: str, declaration: Declaration | None) -> str | None:
    """Return this code's name for a handler that another release calls `name`, or None if this code lacks it."""
    # Import first, because that may register a handler with this `name=`, which wins over whatever the old path leads to.
    handler_at_path = _import_for_lookup(path_of(name, declaration))
    handler = handler_named(name) or handler_at_path
    if handler is None:
        return None
    if handler.stored_name != name:
        # The handler was renamed and is still found, for example through `old_name = new_name`. So let `_declared()`
        # include it in this release, even if only this lookup has imported it.
        _imported_for_lookup.pop(handler.path, None)
    return handler.stored_name


def _subscribed_names() -> set[str]:
    return {row.handler for row in sql.SUBSCRIPTIONS.rows(limit=MAX_SUBSCRIPTIONS)}


def _subscribed() -> dict[str, Declaration]:
    """Return the subscribed handlers with their stored patterns, including those that no release declares."""
    recorded = known.view().names(HANDLERS.name)
    subscribed: dict[str, Declaration] = {}
    for row in sql.SUBSCRIPTIONS.rows(limit=MAX_SUBSCRIPTIONS):
        declaration = recorded.get(row.handler)
        path = path_of(row.handler, declaration)
        module = declaration.module if declaration else path.rpartition(".")[0]
        subscribed.setdefault(row.handler, Declaration(module, {"path": path, "patterns": []}))
        subscribed[row.handler].terms["patterns"].append(row.pattern)
    return subscribed


def _traits(name: str, declaration: Declaration) -> set[tuple[str, ...]]:
    """A moved handler keeps its function's name and a pattern. A renamed one keeps its module and all its patterns."""
    module, _, function = path_of(name, declaration).rpartition(".")
    patterns = sorted(declaration.terms["patterns"])
    return {("module", module, *patterns), *(("function", function, pattern) for pattern in patterns)}


def _work(old: str, new: str) -> str:
    names = lookalikes.all_names(known.view(), HANDLERS.name, old)
    search = sql.WORK_OF_HANDLER.row(handlers=sorted(names), limit=MAX_SEARCHED)
    if search.is_found:
        return "has waiting jobs, dead letters or claims"
    return "may have jobs or claims, of which there are too many to search" if search.is_cut_short else ""


HANDLERS: Final[Kind] = Kind(
    name="handler",
    declared=_declared,
    resolve=_own_name_of,
    stored=_subscribed_names,
    # A job whose topic matches none of its handler's patterns in this code can wait for another release. This tells
    # whether that release's patterns match the topic.
    handles=covers,
    # Say a handler's app is renamed, `migrate` warns of it, and only then is an alias added. This still counts as a rename
    # if no worker has run the release without the alias, because until then no event claim is stored under the new name.
    allows_late_alias=True,
    renaming=Renaming(active=_subscribed, traits=_traits, work=_work, option=lambda old, new: f'name="{old}"'),
)
KINDS: Final = (HANDLERS,)
# A handler can declare a limit, so `tasks/rules.py` also looks for a job's rules under this kind, and with this function.
TASK_KINDS: Final = (HANDLERS.name,)
find_rule_owner = handler_named
