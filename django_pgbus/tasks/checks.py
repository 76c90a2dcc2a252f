"""
System checks for the `TASKS` setting and the project's tasks.

They are defined here rather than in `django_pgbus.checks`, which registers the other checks, because
`PgbusBackend.check()` needs to call one of them.
"""

from __future__ import annotations

import dis
import inspect
from collections.abc import Iterator, Sequence
from itertools import pairwise
from types import FunctionType, ModuleType
from typing import Any, Final

from django.apps import apps
from django.core.checks import CheckMessage, Error, Warning
from django.db import router

from django_pgbus.conf import database
from django_pgbus.exceptions import InvalidQueue
from django_pgbus.limits.concurrency.policy import Limit
from django_pgbus.limits.rate.policy import Rate
from django_pgbus.tasks import rules
from django_pgbus.tasks.lookup import task_at
from django_pgbus.tasks.policy import checked_queue
from django_pgbus.tasks.task import transactional_paths

limits: dict[str, Limit] = rules.declared["limit"]
rates: dict[str, Rate] = rules.declared["rate"]

# Opcodes that read variables, import or define functions. A key function without them always returns the same key. They
# are matched as substrings, since new Python versions add variants.
NON_CONSTANT_OPCODES: Final = ("LOAD_FAST", "LOAD_DEREF", "LOAD_GLOBAL", "LOAD_NAME", "IMPORT_NAME", "MAKE_FUNCTION")
GENERATOR_OR_ASYNC_FLAGS: Final = inspect.CO_COROUTINE | inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR
WORKFLOWS: Final = "django_pgbus.workflows"
STEP_FUNCTIONS: Final = frozenset({"step", "sleep", "receive", "gather"})  # A transactional task is never async.


def check_backend(backend: Any) -> Iterator[CheckMessage]:
    """Yield the problems with one entry of TASKS. Django calls this through `PgbusBackend.check()`."""
    where = f"TASKS[{backend.alias!r}]"
    if not apps.is_installed("django_pgbus"):
        yield Error(
            f"{where} uses PgbusBackend, but its app is not installed.",
            hint='Add "django_pgbus" to INSTALLED_APPS and run migrate.',
            id="pgbus.E006",
        )
    for name in sorted(backend.queues, key=str):
        try:
            checked_queue(name)
        except InvalidQueue as error:
            yield Error(f"{where}['QUEUES']: {error}", hint="Rename the queue.", id="pgbus.E011")
    if backend.options:
        yield Warning(
            f"{where}['OPTIONS'] has no effect: {', '.join(map(str, backend.options))}.",
            hint="Configure pgbus in the PGBUS setting.",
            id="pgbus.W006",
        )


def check_transactional() -> Iterator[CheckMessage]:
    """
    Yield a message if the pgbus tables and the project's models use different databases.

    A transaction covers one database, so enqueues and transactional tasks would not be atomic with those models' writes.
    """
    alias, tasks = database(), _first_few(sorted(transactional_paths))
    models = [model for model in apps.get_models() if model._meta.managed and model._meta.app_label != "pgbus"]
    elsewhere = sorted(model._meta.label for model in models if router.db_for_write(model) != alias)
    if elsewhere and not transactional_paths:
        yield Warning(
            f"Jobs and events are stored in the database {alias!r}, but these models are not: {_first_few(elsewhere)}. "
            "Rolling back a transaction on their database does not undo the jobs that were enqueued during it.",
            hint="Use the same database for pgbus, or enqueue in transaction.on_commit() and silence this check.",
            id="pgbus.W011",
        )
    elif elsewhere and len(elsewhere) == len(models):
        yield Error(
            f"Transactional tasks ({tasks}) run in a transaction on {alias!r}, where the project has no models.",
            hint="Use the same database for pgbus and the models, or remove transactional=True.",
            id="pgbus.E010",
        )
    elif elsewhere:
        yield Warning(
            f"Transactional tasks ({tasks}) run in a transaction on {alias!r}. Their writes to {_first_few(elsewhere)} "
            "are not part of that transaction.",
            hint="Make sure that these tasks do not write to those models, then silence this check.",
            id="pgbus.W003",
        )


def check_limits() -> Iterator[CheckMessage]:
    """
    Yield an error for each concurrency key that tasks share with incompatible `on_conflict` options.

    With `discard` or `raise`, an enqueue locks the key until the caller's transaction ends. Jobs that use the same key with
    `block` would be held up by that lock. Only keys that do not depend on the arguments can be checked.
    """
    by_key: dict[str, dict[str, list[str]]] = {}
    for path, limit in sorted(limits.items()):
        if (key := _constant_key(path, limit)) is not None:
            by_key.setdefault(key, {}).setdefault(limit.on_conflict, []).append(path)
    for key, paths in by_key.items():
        waiting = paths.pop("block", [])
        if waiting and paths:
            refused = [path for others in paths.values() for path in others]
            yield Error(
                f"The concurrency key {key!r} is shared by tasks that wait at the limit ({_first_few(waiting)}) "
                f"and tasks that are rejected ({_first_few(refused)}). While a transaction that enqueued one of the "
                "latter is open, no waiting job with this key can start.",
                hint="Give these tasks the same on_conflict, or different keys.",
                id="pgbus.E014",
            )


def check_rates() -> Iterator[CheckMessage]:
    """Yield a warning for each rate key that tasks share with different limits. Only constant keys can be checked."""
    by_key: dict[str, dict[tuple[int, float, int], str]] = {}  # the first task that declares each limit
    for path, rate in sorted(rates.items()):
        if (key := _constant_key(path, rate)) is not None:
            by_key.setdefault(key, {}).setdefault((rate.to, rate.seconds, rate.burst), path)
    for key, paths in by_key.items():
        if len(paths) > 1:
            declared = [f"{path} (to={to}, per={per:.10g}, burst={burst})" for (to, per, burst), path in paths.items()]
            yield Warning(
                f"The rate key {key!r} is shared by tasks with different limits: {_first_few(declared)}. Each job "
                "applies the limit of its own task, so together they can exceed the lowest limit.",
                hint="Give these tasks the same to, per and burst, or different keys.",
                id="pgbus.W015",
            )


def check_workflows() -> Iterator[CheckMessage]:
    """Yield a warning for each transactional task whose own body refers to a workflow function that stores a step."""
    for path in sorted(transactional_paths):
        task = task_at(path)
        if task is not None and (used := _step_functions(inspect.unwrap(task.func))):
            yield Warning(
                f"The transactional task {path} uses workflows.{min(used)}(). A step must commit on its own, so the "
                "call raises WorkflowError.",
                hint="Remove transactional=True, and pass atomic=True to the steps that write to the database.",
                id="pgbus.W016",
            )


def _step_functions(func: object) -> set[str]:
    """Return the workflow functions that `func` reads from its globals, directly or as attributes of the module."""
    if not isinstance(func, FunctionType):
        return set()
    names = set()
    for load, following in pairwise(dis.get_instructions(func)):
        value = func.__globals__.get(load.argval) if load.opname == "LOAD_GLOBAL" else None
        # type() does not evaluate a lazy object, as isinstance() would.
        if type(value) is ModuleType and value.__name__ == WORKFLOWS and following.opname.startswith("LOAD_"):
            names.add(str(following.argval))
        elif type(value) is FunctionType and str(value.__module__).startswith(WORKFLOWS):
            names.add(value.__name__)
    return names & STEP_FUNCTIONS


def _constant_key(path: str, limit: Limit | Rate) -> str | None:
    """Return the key of the task's limit if it is the same for all arguments, otherwise None."""
    if limit.key is None:
        return path
    if not isinstance(limit.key, FunctionType) or limit.key.__code__.co_flags & GENERATOR_OR_ASYNC_FLAGS:
        return None
    if any(name in step.opname for step in dis.get_instructions(limit.key) for name in NON_CONSTANT_OPCODES):
        return None
    parameters = inspect.signature(limit.key, follow_wrapped=False).parameters.values()
    needed = [parameter for parameter in parameters if parameter.default is parameter.empty]
    by_name = {parameter.name: None for parameter in needed if parameter.kind is parameter.KEYWORD_ONLY}
    positional = [p for p in needed if p.kind in (p.POSITIONAL_ONLY, p.POSITIONAL_OR_KEYWORD)]
    try:
        key: object = limit.key(*[None] * len(positional), **by_name)
    except Exception:  # The key function always raises; enqueue() will report that.
        return None
    return key if isinstance(key, str) else None


def _first_few(names: Sequence[str]) -> str:
    return ", ".join(names[:3]) + (f" and {len(names) - 3} more" if len(names) > 3 else "")
