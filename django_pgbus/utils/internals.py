"""
Check that the private names of other libraries still exist, where the loss of one would otherwise go unnoticed.

Code that has a fallback asks `has()`, which warns. Code that has none calls `require()`. Each name is checked once per
process, and only for its existence, because monitoring agents replace the values.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from pkgutil import resolve_name
from typing import Final, NamedTuple

from django.core.exceptions import ImproperlyConfigured

logger: Final = logging.getLogger("django_pgbus")


class Internal(NamedTuple):
    """A private attribute of another library."""

    name: str  # such as "logging:_lock"
    harm_if_missing: str  # completes the sentence "Without it, ..." in the message
    read_from_instance: Callable[[], object] | None = None  # tests for the attribute if `name` cannot be imported
    remedy: str = "Upgrade django-pgbus, or install a version of Python and Django that it supports."


def _task() -> object:
    return asyncio.current_task()  # Look it up now, because a library may have replaced asyncio's tasks.


def _future() -> asyncio.Future[None]:
    return asyncio.get_running_loop().create_future()


def _of_instance(create_instance: Callable[[], object], name: str, harm_if_missing: str) -> Internal:
    """Describe an attribute that the class lacks, because only its instances have it."""
    attribute = name.rpartition(".")[2]
    return Internal(name, harm_if_missing, lambda: getattr(create_instance(), attribute))


_LOG_LOCKS: Final = "a job that is interrupted in a log call could block every other thread"
_PROGRAMS: Final = "a stopped job's programs are ended only if it used subprocess or multiprocessing"
_SUSPENSION: Final = "a workflow with several asyncio tasks is suspended late"

RETURN_VALUE: Final = Internal("django_pgbus.compat:TaskResult._return_value", "results would lose their return values")
REQUIRED_BY_WORKER: Final = (
    RETURN_VALUE,
    Internal("logging:_lock", _LOG_LOCKS),
    Internal("logging:_handlerList", _LOG_LOCKS),
)
SHARED_SERVERS: Final = (
    Internal("multiprocessing.forkserver:_forkserver._forkserver_pid", _PROGRAMS),
    Internal("multiprocessing.resource_tracker:_resource_tracker._pid", _PROGRAMS),
)
# Python 3.14 no longer has this name.
INITIALIZER: Final = _of_instance(
    ThreadPoolExecutor,
    "concurrent.futures:ThreadPoolExecutor._initializer",
    "a connection that an executor's initializer opened is replaced once a job changes its session",
)._replace(remedy="Set connections up in a connection_created receiver instead.")
# These can be checked only in an asyncio task.
ASYNCIO: Final = (
    _of_instance(_task, "asyncio:Task._fut_waiter", _SUSPENSION),
    _of_instance(lambda: asyncio.gather(_future()), "asyncio:gather._children", _SUSPENSION),
    _of_instance(_future, "asyncio:Future._callbacks", _SUSPENSION),
    _of_instance(_task, "asyncio:Task._log_traceback", "a retry may replay a concurrent step's error"),
    _of_instance(_task, "asyncio:Task._must_cancel", "a step that ends as its job is stopped may run again"),
)


def has(*internals: Internal) -> bool:
    """Return whether all these names exist. Log a warning, once, for each that does not."""
    return all([_exists_or_warn(internal) for internal in internals])  # noqa: C419  (a generator would skip warnings)


def require(*internals: Internal) -> None:
    """Raise ImproperlyConfigured unless all these names exist."""
    for internal in internals:
        if not _exists(internal):
            raise ImproperlyConfigured(_describe(internal))


@cache
def _exists(internal: Internal) -> bool:
    try:
        if internal.read_from_instance is None:
            resolve_name(internal.name)
        else:
            internal.read_from_instance()
    except (AttributeError, ImportError):
        return False
    return True


@cache
def _exists_or_warn(internal: Internal) -> bool:
    if not _exists(internal):
        logger.warning(_describe(internal))
    return _exists(internal)


def _describe(internal: Internal) -> str:
    name = internal.name.removeprefix("django_pgbus.compat:").replace(":", ".")
    return (
        f"Expected the private name {name}, but found none. Without it, {internal.harm_if_missing}. {internal.remedy}"
    )
