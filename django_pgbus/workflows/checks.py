"""The system check for workflow steps in transactional tasks."""

from __future__ import annotations

import dis
import inspect
from collections.abc import Iterator
from itertools import pairwise
from types import FunctionType, ModuleType
from typing import Final

from django.core.checks import CheckMessage, Warning

from django_pgbus.tasks.lookup import task_at
from django_pgbus.tasks.task import transactional_paths

WORKFLOWS: Final = "django_pgbus.workflows"
STEP_FUNCTIONS: Final = frozenset({"step", "sleep", "receive", "gather"})  # A transactional task is never async.


def check_workflows() -> Iterator[CheckMessage]:
    """Yield a warning for each transactional task whose own body refers to a workflow function that stores a step."""
    for path in sorted(transactional_paths):
        task = task_at(path)
        if task is not None and (names := _step_functions(inspect.unwrap(task.func))):
            yield Warning(
                f"The transactional task {path} uses workflows.{min(names)}(). A step must commit on its own, so the "
                "call raises WorkflowError.",
                hint="Remove transactional=True, and pass atomic=True to the steps that write to the database.",
                id="pgbus.W016",
            )


def _step_functions(func: object) -> set[str]:
    """Return the workflow functions that `func` reads from its globals, directly or as attributes of the module."""
    if not isinstance(func, FunctionType):
        return set()
    names = set()
    # `workflows.step` compiles to the load of a global, followed by that of an attribute or method.
    for load, following in pairwise(dis.get_instructions(func)):
        value = func.__globals__.get(load.argval) if load.opname == "LOAD_GLOBAL" else None
        # type() does not evaluate a lazy object, as isinstance() would.
        if type(value) is ModuleType and value.__name__ == WORKFLOWS and following.opname.startswith("LOAD_"):
            names.add(str(following.argval))
        elif type(value) is FunctionType and str(value.__module__).startswith(WORKFLOWS):
            names.add(value.__name__)
    return names & STEP_FUNCTIONS


CHECKS: Final = (check_workflows,)
