"""
Tell each thread which job it works for, so that `is_cancelled()` and `report_progress()` work in it.

A thread works for the job that started it. A pool's threads work for no job, except during a call or callback that a
job has submitted. Python passes no context to either, so `patches.py` installs this module's wrappers.
A daemon thread may go on to serve other jobs, so it leaves its job once that has ended and another job runs.

In a worker, the same wrappers add threads to the job's `Scope`, which leaves out daemon threads and closes with the job.
A child of the process pool has only one job, and installs only the wrappers that record a `PoolCall`.
"""

from __future__ import annotations

import asyncio
import inspect
import sys
import threading
import time
import weakref
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future
from contextvars import Context, ContextVar
from functools import partial, wraps
from multiprocessing.pool import ThreadPool
from types import MethodType
from typing import Any, Final, NamedTuple

from django_pgbus import patches
from django_pgbus.conf import get_settings
from django_pgbus.execution import scope
from django_pgbus.queues.message import Delivery, Token, current_job, handler_job


class _Origin(NamedTuple):
    """The job that handed work to a thread."""

    job: Delivery
    in_daemon: bool = False  # the work is that of a daemon thread, or was handed on by one


class Runner(NamedTuple):
    """What runs a job's code. For a coroutine, `thread` is that of its event loop, and `scope` lists its other threads."""

    thread: int
    task: asyncio.Task[Any] | None = None
    scope: scope.Scope | None = None


class _ThisThread(threading.local):
    in_pool_code = False  # threads that start now belong to a pool
    pool_call: PoolCall | None = None


class PoolCall:
    """A call that a job has submitted to a ThreadPoolExecutor. Workflows need to know who has read its exception."""

    def __init__(self) -> None:
        self.parent = current_pool_call()
        self._submitted_at = time.monotonic()
        self._running = threading.Lock()
        self.has_raised = False
        self.readers: dict[PoolCall | None, float] = {}  # who has read the future, and when

    def run(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Make the call in this thread."""
        before, _this_thread.pool_call = _this_thread.pool_call, self
        with self._running:
            try:
                return function(*args, **kwargs)
            except BaseException:
                self.has_raised = True
                raise
            finally:
                _this_thread.pool_call = before

    def hides_error(self, timeout: float) -> bool:
        """Return whether the call raises within `timeout` seconds, and the caller cannot have learnt that."""
        if self._running.acquire(timeout=timeout):
            self._running.release()
        if not self.has_raised:
            return False
        if not (readers := self.readers.copy()):
            return True
        caller = current_pool_call()
        if caller is None or caller._submitted_at > min(readers.values()):
            return False
        for reader in readers:  # A reader passes on what it knows to the calls that it works for.
            informed = reader
            while informed is not None and informed is not caller:
                informed = informed.parent
            if informed is caller:
                return False
        return True


_this_thread: Final = _ThisThread()
# A context variable, because one thread can run an event loop for several jobs.
_inherited: Final[ContextVar[_Origin | None]] = ContextVar("pgbus_origin", default=None)
_running: Final[dict[Delivery, Runner]] = {}
_helpers: Final[dict[Delivery, set[weakref.ref[Any]]]] = {}  # the threads and futures of running jobs
# The threads that existed when each running job began. Only kept if no patch tracks the threads that jobs start.
_earlier_threads: Final[dict[Delivery, set[threading.Thread]]] = {}
# The failed pool calls whose errors a job has read, until its workflow takes them. One per parent call is enough.
_read_errors: Final[dict[Delivery, dict[PoolCall | None, PoolCall]]] = {}
_last_ended: Final[deque[Token]] = deque(maxlen=1)
# Takes a scope, an executor and a call, and returns the call that the executor runs. Only a worker has scopes and sets this.
prepare_pool_call: Callable[[scope.Scope, Any, Callable[[], Any]], Callable[[], Any]] | None = None


def install() -> None:
    """Install the wrappers, once per process."""
    patches.install(patches.When.JOBS)


def job_began(job: Delivery) -> None:
    """Record that this thread has begun to run `job`."""
    _running[job] = Runner(threading.get_ident())
    if "threads" in get_settings().DISABLED_PATCHES:
        _earlier_threads.setdefault(job, set(threading.enumerate()))


def runner_of(job: Delivery) -> Runner | None:
    """Return what runs `job`, or None if it is not running in this process."""
    return _running.get(job)


def move_to_task(job: Delivery) -> None:
    """Record that the calling asyncio task runs `job` from now on, unless the job has ended."""
    if job in _running:
        _running[job] = Runner(threading.get_ident(), asyncio.current_task(), scope.current())


def job_ended(job: Delivery) -> None:
    """Record that the run of `job` has ended."""
    _last_ended.append(job.token)
    _running.pop(job, None)
    _helpers.pop(job, None)
    _earlier_threads.pop(job, None)
    _read_errors.pop(job, None)


def take_read_errors(job: Delivery) -> list[PoolCall]:
    """Return the failed pool calls whose errors `job` has read, and forget them."""
    calls = _read_errors.get(job, {})
    return [call for parent in list(calls) if (call := calls.pop(parent, None)) is not None]


def has_threads(job: Delivery) -> bool:
    """Return whether a thread that `job` has started, or a call that it has submitted to an executor, is unfinished."""
    if job is scope.OnlyJob.running:  # A child does not track threads. Two are its own.
        return threading.active_count() > 2
    earlier = _earlier_threads.get(job)
    if earlier is not None and any(_may_be_a_jobs(thread) for thread in set(threading.enumerate()) - earlier):
        return True
    helpers = (ref() for ref in list(_helpers.get(job, ())))
    return any(not one.done() if isinstance(one, Future) else one is not None and one.is_alive() for one in helpers)


def _may_be_a_jobs(thread: threading.Thread) -> bool:
    """Return False for the worker's own threads, and for those of executors, whose calls are always tracked."""
    return not thread.name.startswith(("pgbus", "ThreadPoolExecutor", "asyncio"))


def _add_helper(job: Delivery, helper: threading.Thread | Future[Any]) -> None:
    helpers = _helpers.setdefault(job, set())
    helpers.add(weakref.ref(helper, helpers.discard))
    if job not in _running:
        _helpers.pop(job, None)


def calling_job() -> Delivery | None:
    """Return the job that the caller works for, even if that job has ended, or None."""
    if (origin := _origin()) is None:
        return None
    job = origin.job
    if origin.in_daemon and job not in _running and (_running or job.token not in list(_last_ended)):
        return None
    return job


def running_task_or_handler() -> Delivery | None:
    """Return the job of any kind that the caller works for, or None if there is none or it has ended."""
    job = scope.OnlyJob.task_or_handler or calling_job() or handler_job.get()
    if job is None and (within := scope.of_async_job.get() or scope.thread_state.scope):
        job = within.handler
    return job if job in _running else None


def current_pool_call() -> PoolCall | None:
    """Return the call of a ThreadPoolExecutor that this thread is making for a job, or None."""
    return _this_thread.pool_call


def is_importing() -> bool:
    """Return whether the caller runs as part of an import. A job may be the first to import a module that all jobs use."""
    frame = inspect.currentframe()
    while frame is not None:
        # Code that exec() runs, as in the workers of pytest-xdist, has the same kind of frame but is not a module.
        name = frame.f_globals.get("__name__")
        if frame.f_code.co_name == "<module>" and name in sys.modules and name not in {"__main__", "__mp_main__"}:
            return True
        frame = frame.f_back
    return False


def _origin() -> _Origin | None:
    job, inherited = current_job.get(), _inherited.get()
    if inherited is not None and (job is None or job is inherited.job):
        return inherited
    job = job or scope.running_job()
    return None if job is None else _Origin(job)


def _run_for(origin: _Origin | None, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    job = origin and origin.job
    # The context may be another job's: a callback can run in any thread, and from Python 3.14 threads can inherit one.
    own = current_job.set(job if current_job.get() is job else None)
    inherited = _inherited.set(origin)
    try:
        return function(*args, **kwargs)
    finally:
        _inherited.reset(inherited)
        current_job.reset(own)


def _for(origin: _Origin, function: Any) -> Any:
    return None if function is None else partial(_run_for, origin, function)


# --- The wrappers that `patches.py` lists -------------------------------------------------------------------


def _in_job(handler: Callable[..., Any]) -> Callable[[Any], Any]:
    """Make a patch that calls `handler(origin, original, ...)` in a job, and only the original elsewhere."""

    def replace(original: Any) -> Any:
        @wraps(original)
        def wrapper(*args: Any, **kwargs: Any) -> Any:
            origin = _origin()
            return original(*args, **kwargs) if origin is None else handler(origin, original, *args, **kwargs)

        return wrapper

    return replace


def _in_job_or_scope(handler: Callable[..., Any]) -> Callable[[Any], Any]:
    """Like `_in_job`, with the scope too. Either may be None: tests have no scope, and a stream handler has no job."""

    def replace(original: Any) -> Any:
        @wraps(original)
        def wrapper(*args: Any, **kwargs: Any) -> Any:
            within, origin = scope.current(), _origin()
            if origin is None and within is None:
                return original(*args, **kwargs)
            return handler(origin, within, original, *args, **kwargs)

        return wrapper

    return replace


@_in_job_or_scope
def start_thread(
    origin: _Origin | None, within: scope.Scope | None, original: Any, thread: Any, /, *args: Any, **kwargs: Any
) -> Any:
    """Make a thread join the calling job and its scope before it runs."""
    run, was_replaced = thread.run, "run" in vars(thread)
    call = run
    if within is not None:
        # A daemon thread, or a thread created outside a job, may serve other jobs too, so it belongs to the process.
        call = partial(_run_in, within if getattr(thread, "pgbus_of_job", False) else scope.of_process(), thread, call)
    if origin is not None:
        # In a worker, `thread.daemon` is inherited from the worker's thread, so the worker records what the job asked for.
        if not getattr(thread, "pgbus_of_job", not thread.daemon):
            origin = origin._replace(in_daemon=True)
        call = partial(_run_for, None if _this_thread.in_pool_code or is_importing() else origin, call)
        if not _this_thread.in_pool_code:
            _add_helper(origin.job, thread)

    def replacement(*_args: Any, **_kwargs: Any) -> None:
        if was_replaced:
            thread.run = run
        else:
            vars(thread).pop("run", None)
        call()

    # Other wrappers expect a method. Some call it as one, and others call its function with the thread.
    thread.run = MethodType(replacement, thread)
    if _this_thread.in_pool_code and getattr(sys.flags, "thread_inherit_context", False):
        # On free-threaded Python, the thread would show this job's context variables to every later job.
        return Context().run(original, thread, *args, **kwargs)
    return original(thread, *args, **kwargs)


def _run_in(within: scope.Scope, thread: threading.Thread, run: Callable[[], None]) -> None:
    scope.thread_state.scope = within
    within.threads[thread] = time.monotonic()
    try:
        run()
    finally:
        within.threads.pop(thread, None)


def _call_pool(original: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Call a method that may start a pool's threads, which can go on to serve other jobs."""
    before, _this_thread.in_pool_code = _this_thread.in_pool_code, True
    try:
        return original(*args, **kwargs)
    finally:
        _this_thread.in_pool_code = before


@_in_job
def create_pool(origin: _Origin, original: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Keep the threads of a new `multiprocessing` pool out of the job."""
    return _call_pool(original, *args, **kwargs)


@_in_job_or_scope
def submit_to_processes(
    origin: _Origin | None, within: scope.Scope | None, original: Any, executor: Any, /, *args: Any, **kwargs: Any
) -> Any:
    """Give the processes that `submit()` starts on demand to the job only if it has created the pool."""
    send = partial(_call_pool, original, executor, *args, **kwargs)
    return send() if within is None or getattr(executor, "pgbus_scope", None) is within else scope.for_process(send)


@_in_job_or_scope
def submit(
    origin: _Origin | None, within: scope.Scope | None, original: Any, executor: Any, /, *args: Any, **kwargs: Any
) -> Any:
    """Make an executor's call work for the calling job, and have its connections cleaned up after that job."""
    if not args and "fn" in kwargs:  # Some wrappers accept the function by name.
        args = (kwargs.pop("fn"),)
    if not args or type(executor).__name__ == "InterpreterPoolExecutor":  # That executor pickles the call.
        return _call_pool(original, executor, *args, **kwargs)
    pool_call = PoolCall()
    function = partial(args[0], *args[1:], **kwargs) if callable(args[0]) else args[0]  # The future gets the TypeError.
    if within is not None and prepare_pool_call is not None:
        function = prepare_pool_call(within, executor, function)
    if origin is not None:
        function = partial(pool_call.run, function)
    # An executor thread that starts now will also serve other jobs, so it must not be recorded in this job's scope.
    future = scope.outside_job(partial(_call_pool, original, executor, partial(_run_for, origin, function)))
    if origin is not None:
        future.pgbus_call = pool_call
        _add_helper(origin.job, future)
    return future


@_in_job
def read_future(origin: _Origin, original: Any, future: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Record who has read the outcome of a pool call."""
    try:
        return original(future, *args, **kwargs)
    finally:
        if (call := getattr(future, "pgbus_call", None)) is not None and future.done():
            call.readers.setdefault(current_pool_call(), time.monotonic())
            if call.has_raised:
                _add_read_error(origin.job, call)
        del future  # The future holds its exception, whose traceback holds this frame.


def _add_read_error(job: Delivery, call: PoolCall) -> None:
    _read_errors.setdefault(job, {})[call.parent] = call
    if job.workflow is not None:  # Otherwise the job's first workflow call takes the error.
        job.workflow.take_read_errors()
    if job not in _running:
        _read_errors.pop(job, None)


@_in_job
def add_callback(origin: _Origin, original: Any, future: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Make a future's callback work for the calling job."""
    args = patches.change_argument(args, kwargs, 0, "fn", partial(_for, origin))
    return original(future, *args, **kwargs)


@_in_job
def create_result(origin: _Origin, original: Any, result: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Make the callbacks of a `multiprocessing` pool work for the calling job."""
    for position, name in ((1, "callback"), (2, "error_callback")):
        args = patches.change_argument(args, kwargs, position, name, partial(_for, origin))
    return original(result, *args, **kwargs)


def _apply(origin: _Origin, original: Any, pool: Any, /, *args: Any, **kwargs: Any) -> Any:
    if isinstance(pool, ThreadPool):  # Other pools pickle the function.
        args = patches.change_argument(args, kwargs, 0, "func", partial(_for, origin))
    return original(pool, *args, **kwargs)


apply: Final = _in_job(_apply)


@_in_job
def imap(origin: _Origin, original: Any, pool: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Make the pool's thread that reads the iterable work for the calling job."""

    def items(iterable: Iterable[Any]) -> Iterator[Any]:
        iterator, end = iter(iterable), object()
        while (item := _run_for(origin, next, iterator, end)) is not end:
            yield item

    args = patches.change_argument(args, kwargs, 1, "iterable", items)
    return _apply(origin, original, pool, *args, **kwargs)
