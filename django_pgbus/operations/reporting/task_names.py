"""
Find the names under which jobs are stored, given a name that an operator knows.

A task's jobs are stored under the path that it had at the enqueue. An event handler's jobs are stored under the name that it
had when the event was published, and a stream handler's under the path that it had when the entry was routed.

The operator's text is only compared with declared names. It is never imported. Each version of the code has its own
declarations: that of this process, and each release that is recorded in the database.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from django_pgbus.events import names as handler_names
from django_pgbus.events.declarations import HANDLERS, path_of
from django_pgbus.storage.releases import known
from django_pgbus.storage.releases.kinds import Declaration, Kind
from django_pgbus.streams.declarations import GROUPS
from django_pgbus.tasks.lookup import autodiscover
from django_pgbus.tasks.registry import task_modules

Paths = Mapping[str, str]  # The dotted paths in one version of the code, by handler name or by "STREAM/GROUP".


def stored_names(text: str) -> list[str]:
    """Return `text` and the other names of the task or handler that it names. Return [] for an empty text."""
    if not text:
        return []
    autodiscover(send_signal=False)  # Tasks and handlers are declared only once the apps' modules are imported.
    view = known.view()
    task_paths = {*task_modules, *view.names("task")}
    if text in task_paths:
        return sorted({text} | _other_task_paths(text, view))

    # A function may have been a handler in one release and a task in another. The task's jobs are not the handler's.
    handler_aliases = _event_handler_names(text, view) | _stream_handler_paths(text, view)
    return sorted({text} | (handler_aliases - task_paths))


def declared_names() -> set[str]:
    """Return the paths of the tasks and handlers, and the handlers' names, in this process and in the stored releases."""
    autodiscover(send_signal=False)
    view = known.view()
    names = {*task_modules, *view.names("task")}
    for paths in _event_handlers(view):
        names.update(paths.keys(), paths.values())
    for paths in _stream_handlers(view):
        names.update(paths.values())
    return names


def _other_task_paths(path: str, view: known.View) -> set[str]:
    """
    Return the paths that the task at `path` had before or after a rename.

    Another task may have taken one of them. So leave out every path that is declared in the most current release that
    declares `path`.
    """
    first_name = view.identity("task", path).traced_first_name
    paths = {name for name, identity in view.identities("task").items() if identity.traced_first_name == first_name}
    versions = (release.declared("task") for release in view.releases)
    return paths - next((tasks.keys() for tasks in versions if path in tasks), set())


def _event_handler_names(text: str, view: known.View) -> set[str]:
    """
    Return the current and former names of the event handler whose name or path is `text`, or an empty set.

    The most current version of the code that has such a handler decides which handler is meant.
    """
    first_names = handler_names.first_names(view)  # All names of one handler map to the name that it had first.
    for paths in _event_handlers(view):
        name = _handler_name(text, paths)
        if name is None:
            continue
        first_name = first_names.get(name, name)
        aliases = {alias for alias, first in first_names.items() if first == first_name}
        aliases.add(paths[name])  # Before the handler had a name, its jobs were stored under its path.
        return {name} | (aliases - paths.keys())  # Another handler may have taken an old name.
    return set()


def _handler_name(text: str, paths: Paths) -> str | None:
    """Return the name of the handler that has `text` as its name or else as its path, or None."""
    # A handler that has moved may keep its old path as its name, while another handler now has that path.
    if text in paths:
        return text
    return next((name for name, path in paths.items() if path == text), None)


def _stream_handler_paths(text: str, view: known.View) -> set[str]:
    """
    Return the other paths of the stream handler at the path `text`, or an empty set.

    A handler that moves keeps its consumer groups, so these are the paths that its groups have in other versions of the
    code. A path is left out if a handler has it in the version in which `text` was found.
    """
    versions = _stream_handlers(view)
    for paths in versions:
        groups = {group for group, path in paths.items() if path == text}
        if not groups:
            continue
        paths_in_any_version = {version[group] for version in versions for group in groups if group in version}
        return paths_in_any_version - set(paths.values())
    return set()


def _event_handlers(view: known.View) -> list[Paths]:
    return [
        {name: path_of(name, declaration) for name, declaration in declarations.items()}
        for declarations in _versions(HANDLERS, view)
    ]


def _stream_handlers(view: known.View) -> list[Paths]:
    return [
        {group: declaration.terms["handler"] for group, declaration in declarations.items()}
        for declarations in _versions(GROUPS, view)
    ]


def _versions(kind: Kind, view: known.View) -> Sequence[Mapping[str, Declaration]]:
    """Return what this process declares, followed by what each stored release does, the most current first."""
    return [kind.declared(), *(release.declarations.get(kind.name, {}) for release in view.releases)]
