"""Warn when a job is dropped as the duplicate of another task's job. That usually means that their keys lack a prefix."""

from __future__ import annotations

from django_pgbus import signals
from django_pgbus.tasks.lookup import task_at

_reported: set[frozenset[str]] = set()  # pairs of task paths


def report_drop(task: str, holder: int, holder_task: str) -> None:
    """Report that a job of `task` was dropped for the job `holder`, once per process and pair of different tasks."""
    pair = frozenset((task, holder_task))
    if task == holder_task or pair in _reported:
        return
    _reported.add(pair)
    if _current_path(task) != _current_path(holder_task):
        signals.key_shared.send_robust(sender=None, task=task, holder=holder, holder_task=holder_task)


def _current_path(path: str) -> str:
    """Return the path of a job's task, which may have been renamed with an alias."""
    task = task_at(path)
    return task.module_path if task else path
