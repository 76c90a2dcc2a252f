"""
Build the project's bootsteps that only have an `__init__`. The others need parts of Celery's worker that `runworker` lacks.

A bootstep is a class in `app.steps`, with which a project extends `celery worker`.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable, Iterator
from graphlib import TopologicalSorter
from typing import Any, Final

from celery.bootsteps import StartStopStep, Step
from kombu.utils.imports import symbol_by_name

logger: Final = logging.getLogger("django_pgbus")

# The methods in which a step does its work after `__init__`. `runworker` calls none of them, nor `include_if()` or `info()`.
# No test notices if Celery adds one.
LIFECYCLE: Final = ("create", "include", "start", "stop", "close", "terminate", "shutdown", "register_with_event_loop")
_instances: Final[list[Any]] = []  # Signals hold only weak references to the receivers that a step connects.


def is_built(step: Any) -> bool:
    """
    Return whether `runworker` builds this member of `app.steps`, which is a class or its path.

    A step is left out if it, or any step that it requires, has a `LIFECYCLE` method of its own.
    """
    try:
        return not any(map(_overrides_lifecycle, _with_requirements([step])))
    except (ImportError, AttributeError, ValueError):  # A path leads nowhere, or the steps require each other.
        return False


def _overrides_lifecycle(step: Any) -> bool:
    for name in LIFECYCLE:
        celerys_methods = (getattr(Step, name, None), getattr(StartStopStep, name, None))
        if getattr(step, name, None) not in celerys_methods:
            return True
    return False


def build(app: Any, parent: Any) -> None:
    """Build the app's steps for the worker, then those for the consumer. `parent` stands in for both objects."""
    for blueprint in ("worker", "consumer"):
        for step in _with_requirements(sorted(filter(is_built, app.steps[blueprint]), key=str)):
            try:
                _instances.append(step(parent))
            except Exception:
                logger.exception("The bootstep %s could not be built. The worker starts without it.", step)


def _with_requirements(steps: Iterable[Any]) -> Iterator[Any]:
    """
    Yield the steps and all that they require, each after its requirements.

    A requirement that is one of Celery's own steps, such as its timer, is left out, because `runworker` never builds
    those.
    """
    graph: dict[Any, list[Any]] = {}
    pending = [symbol_by_name(step) for step in steps]
    for step in pending:
        if step not in graph:
            graph[step] = [
                required_step
                for required_step in map(symbol_by_name, step.requires)
                if not required_step.__module__.startswith("celery.")
            ]
            pending += graph[step]
    yield from TopologicalSorter(graph).static_order()
