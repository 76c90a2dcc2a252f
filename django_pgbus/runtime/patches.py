"""
The table of the attributes that pgbus replaces in Python and in other libraries, and the function that replaces them.

`HOOKS` lists the code that relies on a library's internals in other ways.

The table names its targets and replacements with strings, so importing this module imports and patches nothing.

Monitoring agents wrap the same attributes, before or after pgbus. So a replacement calls whatever it finds in the attribute
at installation, accepts any arguments, and passes on those that it does not use.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable
from enum import Enum
from inspect import unwrap
from pkgutil import resolve_name
from typing import Any, Final, NamedTuple

from django_pgbus.conf import get_settings

logger: Final = logging.getLogger("django_pgbus")


class When(Enum):
    """The processes that install a patch. Each value is a heading in the manual."""

    JOBS = "In a process that runs jobs, including tests"
    WORKER = "In a worker process"
    LOGURU = "In a worker process that has imported Loguru"
    STRUCTLOG = "In a worker process that has imported structlog"
    TENANTS = "In a process that uses django-tenants"
    CELERY_WORKER = "In a worker process with a Celery app"
    CELERY_THREADS = "In a worker process that runs Celery tasks in threads"
    CELERY_SENDER = "In a process that has sent a Celery task inside a transaction"


class Patch(NamedTuple):
    """Attributes of one module or class that are replaced in the same way."""

    when: When
    owner: str  # "threading:Thread" for a class, or "time" for a module
    names: str  # separated by spaces
    replace: str  # a function below django_pgbus that takes the current value and returns the new one
    reason: str
    also_in_pool_child: bool = False
    group: str | None = None  # for DISABLED_PATCHES; None if a feature would go wrong in silence without the patch


# The patches that wait for the project to import their library. A worker also runs if it cannot install them.
OPTIONAL: Final = {When.LOGURU: "loguru", When.STRUCTLOG: "structlog"}

_THREADS: Final = "runtime.execution.threads"
_SCOPE: Final = "runtime.isolation.interception"
_SESSIONS: Final = "runtime.isolation.kept_sessions"
_CELERY: Final = "contrib.celery.process"
_BLOCKS: Final = "storage.postgres.tenant_selection:note_blocks"

# fmt: off
PATCHES: Final = (
    Patch(When.JOBS, "threading:Thread", "start", f"{_THREADS}:start_thread",
          "A thread works for the job that started it, and is cleaned up with that job.", group="threads"),
    Patch(When.JOBS, "concurrent.futures:ThreadPoolExecutor", "submit", f"{_THREADS}:submit",
          "A call works for the job that submitted it, and its connections are cleaned up after that job.",
          also_in_pool_child=True),
    Patch(When.JOBS, "concurrent.futures:ProcessPoolExecutor", "submit", f"{_THREADS}:submit_to_processes",
          "The threads and processes of a shared pool belong to no job.", group="processes"),
    Patch(When.JOBS, "concurrent.futures:Future", "add_done_callback", f"{_THREADS}:add_callback",
          "A callback works for the job that added it.", group="threads"),
    Patch(When.JOBS, "concurrent.futures:Future", "result exception", f"{_THREADS}:read_future",
          "A workflow must know whether its code has seen the error of a step that ran in a pool.", also_in_pool_child=True),
    Patch(When.JOBS, "multiprocessing.pool:Pool", "__init__", f"{_THREADS}:create_pool",
          "A pool's own threads belong to no job.", group="threads"),
    Patch(When.JOBS, "multiprocessing.pool:Pool", "apply_async map map_async starmap starmap_async", f"{_THREADS}:apply",
          "A call in a `ThreadPool` works for the job that submitted it.", group="threads"),
    Patch(When.JOBS, "multiprocessing.pool:Pool", "imap imap_unordered", f"{_THREADS}:imap",
          "The pool's thread that reads the iterable works for the job, as do the calls in a `ThreadPool`.",
          group="threads"),
    Patch(When.JOBS, "multiprocessing.pool:ApplyResult", "__init__", f"{_THREADS}:create_result",
          "A pool's callbacks work for the job that passed them.", group="threads"),
    Patch(When.JOBS, "django.db.backends.base.base:BaseDatabaseWrapper", "connect",
          "storage.postgres.pinning:refuse_reconnect",
          "A transactional task, handler or step cannot replace its connection.", also_in_pool_child=True),

    Patch(When.WORKER, "threading:Thread", "__init__", f"{_SCOPE}:create_thread",
          "A thread that is created as a daemon, or during an import, is not stopped with the job.", group="threads"),
    Patch(When.WORKER, "threading:Thread", "daemon", f"{_SCOPE}:watch_daemon_flag",
          "A job may make a thread a daemon after creating it.", group="threads"),
    Patch(When.WORKER, "subprocess:Popen", "__init__", f"{_SCOPE}:start_program",
          "A timeout or cancellation ends the job's programs.", also_in_pool_child=True, group="processes"),
    Patch(When.WORKER, "multiprocessing.process:BaseProcess", "start", f"{_SCOPE}:start_process",
          "A timeout or cancellation ends the job's processes.", also_in_pool_child=True, group="processes"),
    Patch(When.WORKER, "concurrent.futures:ProcessPoolExecutor", "__init__", f"{_SCOPE}:create_process_pool",
          "Only the job that created a process pool may end its processes.", group="processes"),
    Patch(When.WORKER, "logging:Logger", "handle", "utils.interrupts:shield_handle",
          "An interrupt is raised after a log call, so that no handler swallows it or stays locked.",
          also_in_pool_child=True, group="logging"),
    Patch(When.WORKER, "psycopg:Connection", "wait", f"{_SCOPE}:wait",
          "A timeout or cancellation cancels the job's running statement. A full or read-only database is noticed.",
          also_in_pool_child=True),
    Patch(When.WORKER, "psycopg:Cursor", "execute executemany", f"{_SCOPE}:execute",
          "A session that a job has changed, for example with `SET`, is not passed to the next job.",
          also_in_pool_child=True),
    Patch(When.WORKER, "psycopg:Cursor", "stream", f"{_SCOPE}:stream",
          "The same. A job that reads the rows slowly is not taken for a vanished host.", also_in_pool_child=True),
    Patch(When.WORKER, "psycopg:ServerCursor", "execute", f"{_SCOPE}:declare",
          "The job's server-side cursors are closed when it ends.", also_in_pool_child=True),
    Patch(When.WORKER, "django.db.backends.base.base:BaseDatabaseWrapper", "connect", f"{_SESSIONS}:reuse_or_connect",
          "A job reuses the clean session of its thread's previous job, and waits if a limit refuses a new one.",
          also_in_pool_child=True),
    Patch(When.WORKER, "django.db.backends.base.base:BaseDatabaseWrapper", "close", f"{_SESSIONS}:close_kept_too",
          "Closing a connection also closes the session that was kept for it.", also_in_pool_child=True),

    Patch(When.LOGURU, "loguru._handler:Handler", "emit", "utils.interrupts:shield_loguru",
          "An interrupt is raised after a line is written, so that no handler swallows it or stays locked.",
          also_in_pool_child=True, group="logging"),

    Patch(When.STRUCTLOG, "structlog:BoundLoggerBase", "_proxy_to_logger", "utils.interrupts:shield_structlog",
          "An interrupt is raised after a log call, so that no processor swallows it and no file stays locked.",
          also_in_pool_child=True, group="logging"),

    Patch(When.TENANTS, "django_tenants.postgresql_backend.base:DatabaseWrapper", "set_tenant",
          "storage.postgres.tenant_selection:note_selections",
          "The selected tenant follows a call between coroutines and threads, each of which has its own connection.",
          also_in_pool_child=True),
    Patch(When.TENANTS, "django_tenants.utils:tenant_context", "__enter__ __exit__", _BLOCKS,
          "A block's tenant holds only for the task or thread that is inside it.", also_in_pool_child=True),
    Patch(When.TENANTS, "django_tenants.utils:schema_context", "__enter__ __exit__", _BLOCKS,
          "The same for a block that names a schema.", also_in_pool_child=True),
    Patch(When.TENANTS, "django_tenants.models:TenantMixin", "__enter__ __exit__", _BLOCKS,
          "The same for `with tenant:`.", also_in_pool_child=True),

    Patch(When.CELERY_WORKER, "celery.fixups.django:DjangoWorkerFixup", "install", f"{_CELERY}:skip_fixup",
          "The fixup would close every connection before and after each task. The worker has its own cleanup.",
          also_in_pool_child=True),

    Patch(When.CELERY_THREADS, "time", "sleep", f"{_CELERY}:sleep_in_slices",
          "A time limit cannot interrupt a thread in a C call, so a Celery task sleeps in slices."),
    Patch(When.CELERY_THREADS, "celery.result", "task_join_will_block", f"{_CELERY}:get_join_flag",
          "`allow_join_result()` must not affect the tasks of other threads."),
    Patch(When.CELERY_THREADS, "celery.result", "_set_task_join_will_block", f"{_CELERY}:set_join_flag",
          "`allow_join_result()` sets the flag through this function."),

    Patch(When.CELERY_SENDER, "celery.result:AsyncResult", "get wait", "contrib.celery.waiting:guarded",
          "Waiting for a task whose transaction is still open raises an error instead of blocking forever."),
    Patch(When.CELERY_SENDER, "celery.result:ResultSet", "join iter_native", "contrib.celery.waiting:guarded",
          "Waiting for a group raises the same error."),
)
# fmt: on

# Only the manual and the tests read this table and `HOOKS`. A row is (attribute, module, reason) for an attribute of
# single objects, which that module replaces itself.
ON_OBJECTS: Final = (
    ("run", _THREADS, "A thread that a job starts joins the job before it runs."),
    (
        "run_in_executor",
        "runtime.execution.thread_calls",
        "An event loop of the worker tracks each job's calls in threads.",
    ),
    (
        "wait",
        "storage.postgres.stall_detection",
        "The worker's own connections notice a server that has stopped answering.",
    ),
    ("sleep", _CELERY, "A module of Celery tasks may have run `from time import sleep` before the worker's patch."),
    (
        "_cache",
        "contrib.content_types",
        "With django-tenants, a process that runs jobs caches content types per connection. Their ids differ by tenant.",
    ),
    (
        "get_app_list",
        "admin.entries",
        "An admin site with pgbus pages orders them and hides those of unused features.",
    ),
)


class Hook(NamedTuple):
    """Code that relies on a library's internals, and that `install()` does not install."""

    modules: str  # below django_pgbus, separated by spaces
    action: str
    if_library_changes: str


HOOKS: Final = (
    Hook(
        "contrib.celery.caller",
        "Reads the local variables `self`, `task_type` and `options` of Celery's `send_task()`, to learn which app"
        " sends a task, and with which options.",
        "If a variable is missing, the send raises `ImproperlyConfigured` and stores nothing. A message that "
        "bypasses `send_task()` gets the current app and no options.",
    ),
    Hook(
        "contrib.celery.waiting",
        "Notices that Django discards its commit hooks, and reads the calling method's name to tell a rollback "
        "from a commit.",
        "The warning about dropped Celery tasks is not logged. The tasks still commit or roll back with the "
        "transaction.",
    ),
    Hook(
        "contrib.celery.ending contrib.celery.errbacks",
        "Replaces a Celery task's `backend`, and its `run` or `__call__`, to commit its end together with the next"
        " tasks of its canvas, and to call errbacks after that commit.",
        "If Celery bypasses the function's wrapper, Celery continues the canvas itself, outside that commit. If "
        "the function cannot be wrapped, or the canvas would be lost, the job becomes a dead letter with "
        "`ImproperlyConfigured`.",
    ),
    Hook(
        "contrib.celery.moving",
        "Takes over `celery migrate` when it opens a pgbus channel, moves the messages and exits. Celery's own "
        "loop can lose a message.",
        "If one of the command's options is missing, the command fails before it moves a message.",
    ),
    Hook(
        "utils.interrupts",
        "Reads `logging._lock`, `logging._handlerList` and each handler's `lock`, to release the locks that an "
        "interrupt has left with a job's thread. Gives its wrappers of log calls the file name of `logging` and the "
        "library's module name, so that a handler which walks the stack still finds the caller.",
        "The worker refuses to start if `logging._lock` or `logging._handlerList` is missing. A lock that is not an "
        "`RLock` is not released. Other threads that need it would then wait.",
    ),
    Hook(
        "runtime.execution.sampling",
        "Reads `sys._current_frames()` and the frames of coroutines, to record where a long job is.",
        "The worker logs an error at each heartbeat, and shows no place. Jobs and their leases are not affected.",
    ),
    Hook(
        "runtime.joblogs.redaction",
        "Adds a last filter to the project's log handlers or loggers, and calls formatters a second time, "
        "so that a job's stored log is redacted as the project's own log is.",
        "A record that the filter cannot see is not stored. If a formatter raises, a note is stored in place of "
        "the record.",
    ),
)

is_pool_child = False  # A child of the process pool sets this, and then gets only the `also_in_pool_child` patches.
_installed: Final[set[When]] = set()
_installing: Final = threading.Lock()


def install(when: When) -> bool:
    """Install the patches for `when` that are not disabled, once per process. Return whether this call did so."""
    if when in _installed:
        return False
    # Import before taking the lock, because another thread may call this function during an import.
    replacements = [
        (find_owner(patch), patch.names.split(), resolve_name(f"django_pgbus.{patch.replace}"))
        for patch in PATCHES
        if patch.when is when and _applies_here(patch)
    ]
    with _installing:
        if when in _installed:
            return False
        for owner, names, replace in replacements:
            for name in names:
                for patched_class in (*_subclasses_with_copy(owner, name), owner):
                    setattr(patched_class, name, replace(getattr(patched_class, name, None)))
        _installed.add(when)
    return True


def _applies_here(patch: Patch) -> bool:
    if is_pool_child and not patch.also_in_pool_child:
        return False
    return patch.group not in get_settings().DISABLED_PATCHES and _check_target(patch)


def find_owner(patch: Patch) -> Any:
    """
    Return the module or class to patch.

    Another library may have put a proxy, a function or a subclass in a class's place, as Datadog does with
    `psycopg.Cursor`. Existing subclasses still inherit from the original, so that is the one to patch.
    """
    owner = unwrap(resolve_name(patch.owner))
    module, _, name = patch.owner.partition(":")
    for base in reversed(getattr(owner, "__mro__", ())):  # A module has no `__mro__`, and is returned as it is.
        if base.__name__ == name and base.__module__.startswith(module):
            return base
    return owner


def _check_target(patch: Patch) -> bool:
    """Return whether to apply the patch. Warn and return False if Loguru or structlog lacks what it replaces."""
    if patch.when not in OPTIONAL:
        return True
    try:
        for name in patch.names.split():
            getattr(find_owner(patch), name)
    except (ImportError, AttributeError) as error:
        logger.warning(
            "Could not patch %s: expected %s.%s, but %s. A timeout during a log call may be swallowed or block other "
            "jobs. Upgrade django-pgbus, or install a version of the library that has this name.",
            OPTIONAL[patch.when],
            patch.owner,
            patch.names,
            error,
        )
        return False
    return True


def _subclasses_with_copy(owner: Any, name: str) -> list[type]:
    """
    Return the subclasses in which another library has wrapped the method that they inherit.

    Such a wrapper calls the method as it was then, and would bypass a patch of the base class. OpenTelemetry does this with
    `threading.Timer.start`.
    """
    is_class = issubclass(type(owner), type)
    method = getattr(owner, name, None) if is_class else None
    if not callable(method):
        return []

    # The list grows during the loop, until it has the subclasses at every depth.
    subclasses: list[type] = type.__subclasses__(owner)
    for subclass in subclasses:
        children: list[type] = type.__subclasses__(subclass)
        subclasses += [child for child in children if child not in subclasses]
    return [
        subclass
        for subclass in subclasses
        if name in vars(subclass) and unwrap(getattr(subclass, name)) is unwrap(method)
    ]


def change_argument(
    args: tuple[Any, ...], kwargs: dict[str, Any], position: int, name: str, change: Callable[[Any], Any]
) -> tuple[Any, ...]:
    """
    Replace one argument of a call with `change(argument)`, whether it was passed at `position` or as the keyword `name`.

    `kwargs` is changed in place. `args` is a tuple, so the one to use is returned. An omitted argument stays omitted.
    """
    if position < len(args):
        return (*args[:position], change(args[position]), *args[position + 1 :])
    if name in kwargs:
        kwargs[name] = change(kwargs[name])
    return args
