"""
Tell each thread which job it works for, so that `is_cancelled()` and `report_progress()` work in it.

A thread works for the job that started it. A pool's threads work for no job, except during a call or callback that a
job has submitted. A daemon thread may go on to serve other jobs, so it leaves its job once that has ended and another
job runs.

Python passes no context variables to threads or pools, so `runtime/patches.py` replaces methods such as `Thread.start()`
with the wrappers at the end of this module. In a worker, they also add threads to the run's `Scope`. A child of the process
pool has only one job, and installs only the wrappers that record a `PoolCall`.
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

from django_pgbus.conf import get_settings
from django_pgbus.runtime import patches
from django_pgbus.runtime.execution import scope
from django_pgbus.storage.queues.message import Delivery, DeliveryIdentity, current_job, handler_job, identity_of

# A child of the process pool has its main thread, and one that answers the worker process's checks.
_OWN_THREADS_OF_CHILD: Final = 2


class _Origin(NamedTuple):
    """The job that has handed work to a thread."""

    job: Delivery
    comes_from_daemon_thread: bool = False


class Runner(NamedTuple):
    """Where a job's code is running, so that `sampling.py` can read its stack."""

    thread_id: int  # For a coroutine, this is its event loop's thread.
    # Only a coroutine has these:
    task: asyncio.Task[Any] | None = None
    scope: scope.Scope | None = None  # lists the threads that run its calls


class _ThisThread(threading.local):
    # This thread is inside a method of a pool, so a thread that it starts now belongs to the pool and not to the job.
    in_pool_code = False
    pool_call: PoolCall | None = None


class PoolCall:
    """
    A call that a job has submitted to a `ThreadPoolExecutor`.

    The error of a step in such a call is stored only if the job may have seen that error, so this records who has
    read the call's future. Where a `PoolCall` is expected, None stands for code outside any, such as the job's own thread.
    """

    def __init__(self) -> None:
        self.parent = current_pool_call()  # None unless another pool call has submitted this one
        self._submitted_at = time.monotonic()
        self._held_while_running = threading.Lock()
        self.has_raised = False
        self.first_read_at_by_reader: dict[PoolCall | None, float] = {}

    def run(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Make the call in the executor's thread, and record whether it raises."""
        outer_call = _this_thread.pool_call
        _this_thread.pool_call = self
        with self._held_while_running:
            try:
                return function(*args, **kwargs)
            except BaseException:
                self.has_raised = True
                raise
            finally:
                _this_thread.pool_call = outer_call

    def hides_error(self, timeout: float) -> bool:
        """
        Return whether this call raises within `timeout` seconds, and the code that asks cannot have learnt that.

        Say a job runs steps A and B in a pool, and A fails. B cannot be reacting to that error, unless somebody has
        read A's future and could have told B.
        """
        # Wait for this call to end, because its error may still be on the way out of it.
        if self._held_while_running.acquire(timeout=timeout):
            self._held_while_running.release()
        if not self.has_raised:
            return False

        readers = self.first_read_at_by_reader.copy()  # Other threads may add more.
        if not readers:
            return True

        asking_call = current_pool_call()
        if asking_call is None:  # Any reader may have passed the error on to the job's own thread.
            return False

        first_read_at = min(readers.values())
        if asking_call._submitted_at > first_read_at:  # It may have been submitted because of the error.
            return False

        # A reader can pass on what it knows to the call that has submitted it, and so on upwards.
        return not any(asking_call._is_or_has_submitted(reader) for reader in readers)

    def _is_or_has_submitted(self, call: PoolCall | None) -> bool:
        """Return whether `call` is this call, or was submitted by it, directly or through other pool calls."""
        while call is not None:
            if call is self:
                return True
            call = call.parent
        return False


_this_thread: Final = _ThisThread()
# The origin of the work that `_run_for()` is doing. It is a context variable, because one thread can run an event loop for
# several jobs.
_inherited_origin: Final[ContextVar[_Origin | None]] = ContextVar("pgbus_origin", default=None)

# These four have an entry for a job only while it is running in this process.
_running_jobs: Final[dict[Delivery, Runner]] = {}
# The threads that each job has started, and the futures of its pool calls.
_threads_and_futures: Final[dict[Delivery, set[weakref.ref[Any]]]] = {}
# This is only kept if `DISABLED_PATCHES` turns off the patch of `Thread.start()`.
# `has_threads()` then assumes that the job may have started a newer thread, unless it is the worker's or an executor's.
_threads_before_job: Final[dict[Delivery, set[threading.Thread]]] = {}
# The failed pool calls whose errors a job has read from their futures, by the pool call that has submitted them. One call
# per parent is enough, because code that catches one error also moves past those of the parent's other calls.
_read_errors: Final[dict[Delivery, dict[PoolCall | None, PoolCall]]] = {}

# `calling_job()` reads this to tell whether a daemon thread may have moved on to another job. Unlike the `Delivery`, its
# identity does not keep the job alive.
_last_ended_identity: Final[deque[DeliveryIdentity]] = deque(maxlen=1)

# In a worker, `runtime/isolation/interception.py` sets this. It takes a scope, an executor and a call, and wraps the call so
# that it runs in that scope and is stopped with the job.
prepare_pool_call: Callable[[scope.Scope, Any, Callable[[], Any]], Callable[[], Any]] | None = None


def install() -> None:
    """The wrappers are installed only once per process, however often this is called."""
    patches.install(patches.When.JOBS)


def job_began(job: Delivery) -> None:
    """
    Record that this thread runs `job`, so that the worker can read its stack and find the threads that it starts.

    For a coroutine, `move_to_task()` follows.
    """
    _running_jobs[job] = Runner(threading.get_ident())

    if "threads" in get_settings().DISABLED_PATCHES:
        _threads_before_job.setdefault(job, set(threading.enumerate()))


def runner_of(job: Delivery) -> Runner | None:
    """Return the thread or asyncio task that runs `job`, or None if it is not running in this process."""
    return _running_jobs.get(job)


def move_to_task(job: Delivery) -> None:
    """Record that the calling asyncio task runs `job` from now on, unless the job has ended."""
    if job in _running_jobs:
        _running_jobs[job] = Runner(threading.get_ident(), asyncio.current_task(), scope.current())


def job_ended(job: Delivery) -> None:
    """Forget `job`. Its daemon threads still work for it, unless another job is running or has run since."""
    _last_ended_identity.append(identity_of(job))
    _running_jobs.pop(job, None)
    _threads_and_futures.pop(job, None)
    _threads_before_job.pop(job, None)
    _read_errors.pop(job, None)


def take_read_errors(job: Delivery) -> list[PoolCall]:
    """
    Return the failed pool calls whose errors `job` has read from their futures, and forget them.

    The job's `step_state` asks for these, because its code may have caught such an error and acted on it.
    """
    calls_by_parent = _read_errors.get(job, {})

    # The job's other threads may add or take calls meanwhile. Removing them singly returns each call only once.
    failed_calls = []
    for parent in list(calls_by_parent):
        call = calls_by_parent.pop(parent, None)
        if call is not None:
            failed_calls.append(call)
    return failed_calls


def has_threads(job: Delivery) -> bool:
    """Return whether a thread that `job` has started, or a call that it has submitted to an executor, is unfinished."""
    if job is scope.JobOfChild.running:
        # This is a child of the process pool. It tracks no threads, because all but its own must be the job's.
        return threading.active_count() > _OWN_THREADS_OF_CHILD

    earlier_threads = _threads_before_job.get(job)
    if earlier_threads is not None:
        # `DISABLED_PATCHES` keeps us from seeing who starts a thread, so any that is newer than the job may be the job's.
        newer_threads = set(threading.enumerate()) - earlier_threads
        if any(_may_belong_to_a_job(thread) for thread in newer_threads):
            return True

    references = list(_threads_and_futures.get(job, ()))
    return any(_is_unfinished(reference()) for reference in references)


def _is_unfinished(work: threading.Thread | Future[Any] | None) -> bool:
    if work is None:  # It has been garbage collected.
        return False
    if isinstance(work, Future):
        return not work.done()
    return work.is_alive()


def _may_belong_to_a_job(thread: threading.Thread) -> bool:
    """Return False for the worker's own threads, and for those of executors, whose calls are always tracked."""
    return not thread.name.startswith(("pgbus", "ThreadPoolExecutor", "asyncio"))


def _track(job: Delivery, work: threading.Thread | Future[Any]) -> None:
    """Record a thread or future of `job` for `has_threads()`, without keeping it alive."""
    references = _threads_and_futures.setdefault(job, set())
    references.add(weakref.ref(work, references.discard))

    # The caller may be a thread that has outlived its job, and then nothing else would remove the entry. Check after
    # adding it, because the job can end at any moment.
    if job not in _running_jobs:
        _threads_and_futures.pop(job, None)


def calling_job() -> Delivery | None:
    """
    Return the task's job that the caller works for, even if that job has ended, or None.

    In an event handler this returns None. A handler's job is in `handler_job` and not in `current_job`, because handlers
    cannot use steps, progress or `is_cancelled()`. `running_task_or_handler()` finds both kinds.
    """
    origin = _origin()
    if origin is None:
        return None

    job = origin.job
    if not origin.comes_from_daemon_thread or job in _running_jobs:
        return job

    # Say the job was the first to use a client, whose daemon thread goes on to serve later jobs. Once one of those has
    # started, the thread must not see the first job's cancellation any more. The later job is either running, or was the
    # last to end.
    if _running_jobs or identity_of(job) not in list(_last_ended_identity):
        return None
    return job


def running_task_or_handler() -> Delivery | None:
    """
    Return the job of any kind that the caller works for, or None if there is none or it has ended.

    Unlike `calling_job()`, this also finds the job of an event handler.
    """
    job = scope.JobOfChild.task_or_handler or calling_job() or handler_job.get()
    if job is None:
        # A thread that a handler has started does not inherit `handler_job`, but it shares the handler's scope.
        run_scope = scope.of_async_job.get() or scope.thread_state.scope
        if run_scope is not None:
            job = run_scope.handler_job
    return job if job in _running_jobs else None


def current_pool_call() -> PoolCall | None:
    """Return None unless this thread belongs to a ThreadPoolExecutor and is making a call for a job."""
    return _this_thread.pool_call


def is_importing() -> bool:
    """
    Return whether the caller runs as part of an import.

    A job may be the first to import a module that all jobs use. The threads and pools that it creates are not the job's.
    """
    frame = inspect.currentframe()
    while frame is not None:
        if frame.f_code.co_name == "<module>":
            # Such a frame runs top-level code. That can also be the main script, which is on the stack all the time, or
            # code that exec() runs, as in the workers of pytest-xdist.
            module_name = frame.f_globals.get("__name__")
            if module_name in sys.modules and module_name not in {"__main__", "__mp_main__"}:
                return True
        frame = frame.f_back
    return False


def _origin() -> _Origin | None:
    """Return the job that the caller works for, as it is handed on to other threads, or None."""
    job = current_job.get()  # set where a task's own code runs
    inherited = _inherited_origin.get()  # set in a thread or call to which a job has handed work

    # Prefer the inherited origin, which knows about daemon threads. The exception is a thread that runs another job
    # itself, for example with `run_enqueued()`.
    if inherited is not None and (job is None or job is inherited.job):
        return inherited

    # A thread that has neither variable may still share a job's scope, or be in a child of the process pool.
    job = job or scope.running_job()
    return None if job is None else _Origin(job)


def _run_for(origin: _Origin | None, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    """Call `function` so that it works for the job of `origin`, or for no job if that is None."""
    job = None if origin is None else origin.job

    # The context may be another job's: a callback can run in any thread, and from Python 3.14 threads can inherit one.
    # That job's `current_job` would take precedence over `origin`, so clear it meanwhile.
    job_reset_token = current_job.set(job if current_job.get() is job else None)
    origin_reset_token = _inherited_origin.set(origin)
    try:
        return function(*args, **kwargs)
    finally:
        _inherited_origin.reset(origin_reset_token)
        current_job.reset(job_reset_token)


def _bind(origin: _Origin, function: Callable[..., Any] | None) -> Callable[..., Any] | None:
    return None if function is None else partial(_run_for, origin, function)


# --- The wrappers that `runtime/patches.py` lists -------------------------------------------------------------------


def _in_job(hook: Callable[..., Any]) -> Callable[[Any], Any]:
    """
    Turn `hook` into a patch: a function that takes a library's method, and returns the method's replacement.

    In a job, the replacement calls `hook(origin, original, ...)`. Elsewhere it only calls the original method.
    """

    def replace(original: Any) -> Any:
        @wraps(original)
        def wrapper(*args: Any, **kwargs: Any) -> Any:
            origin = _origin()
            if origin is None:
                return original(*args, **kwargs)
            return hook(origin, original, *args, **kwargs)

        return wrapper

    return replace


def _in_job_or_scope(hook: Callable[..., Any]) -> Callable[[Any], Any]:
    """
    Like `_in_job`, but call `hook(origin, run_scope, original, ...)` if the caller has a job or a scope.

    One of the two may be None: a job that a test runs has no scope, and a stream handler has no job.
    """

    def replace(original: Any) -> Any:
        @wraps(original)
        def wrapper(*args: Any, **kwargs: Any) -> Any:
            run_scope = scope.current()
            origin = _origin()
            if origin is None and run_scope is None:
                return original(*args, **kwargs)
            return hook(origin, run_scope, original, *args, **kwargs)

        return wrapper

    return replace


@_in_job_or_scope
def start_thread(
    origin: _Origin | None, run_scope: scope.Scope | None, original: Any, thread: Any, /, *args: Any, **kwargs: Any
) -> Any:
    """
    Wrap `Thread.start()`, so that the thread joins the calling job and its scope before it runs.

    A worker sets `thread.pgbus_of_job` when a job creates a thread. It is False for a daemon thread, and during an import.
    """
    own_run = thread.run
    had_run_attribute = "run" in vars(thread)  # Another library may have replaced `run` on this object already.
    run_for_job = own_run

    if run_scope is not None:
        # A daemon thread, or a thread created outside a job, may serve other jobs too, so it belongs to the process.
        stops_with_job = getattr(thread, "pgbus_of_job", False)
        thread_scope = run_scope if stops_with_job else scope.of_process()
        run_for_job = partial(_run_in_scope, thread_scope, thread, run_for_job)

    if origin is not None:
        # In a worker, `thread.daemon` is inherited from the worker's thread, and does not say what the job asked for.
        is_daemon = not getattr(thread, "pgbus_of_job", not thread.daemon)
        if is_daemon:  # `calling_job()` then lets the thread leave this job once another has started.
            origin = origin._replace(comes_from_daemon_thread=True)

        # A pool's thread, or one that a module starts on import, gets no origin and so works for no job.
        serves_all_jobs = _this_thread.in_pool_code or is_importing()
        run_for_job = partial(_run_for, None if serves_all_jobs else origin, run_for_job)

        # A pool's thread stays alive while it is idle, so `has_threads()` counts its calls instead.
        if not _this_thread.in_pool_code:
            _track(origin.job, thread)

    def replacement(*_args: Any, **_kwargs: Any) -> None:
        # The new thread first undoes the replacement, so that the Thread object does not keep the job alive.
        if had_run_attribute:
            thread.run = own_run
        else:
            vars(thread).pop("run", None)
        run_for_job()

    # Other libraries' wrappers expect a method. Some call it as one, and others call its function with the thread.
    thread.run = MethodType(replacement, thread)

    if _this_thread.in_pool_code and getattr(sys.flags, "thread_inherit_context", False):
        # On free-threaded Python, a new thread copies its starter's context. A pool's thread would then show this job's
        # context variables to every later job, so start it from an empty context.
        return Context().run(original, thread, *args, **kwargs)
    return original(thread, *args, **kwargs)


def _run_in_scope(run_scope: scope.Scope, thread: threading.Thread, run: Callable[[], None]) -> None:
    """Call a new thread's `run()`, so that the statements and programs that it starts belong to `run_scope`."""
    scope.thread_state.scope = run_scope
    # A stop also looks for the unrecorded programs that each listed thread has started since this time.
    run_scope.threads[thread] = time.monotonic()
    try:
        run()
    finally:
        run_scope.threads.pop(thread, None)


def _call_pool(original: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Call a method that may start a pool's threads. They can go on to serve other jobs, so they must not join this one."""
    was_in_pool_code = _this_thread.in_pool_code
    _this_thread.in_pool_code = True
    try:
        return original(*args, **kwargs)
    finally:
        _this_thread.in_pool_code = was_in_pool_code


@_in_job
def create_pool(origin: _Origin, original: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Wrap the constructor of a `multiprocessing` pool, to keep the pool's threads out of the job."""
    return _call_pool(original, *args, **kwargs)


@_in_job_or_scope
def submit_to_processes(
    origin: _Origin | None, run_scope: scope.Scope | None, original: Any, executor: Any, /, *args: Any, **kwargs: Any
) -> Any:
    """Wrap `ProcessPoolExecutor.submit()`, which starts the pool's processes on demand, to decide whose they are."""
    submit_to_pool = partial(_call_pool, original, executor, *args, **kwargs)
    if run_scope is None:  # Outside a worker, nothing stops a job's processes.
        return submit_to_pool()

    # `runtime/isolation/interception.py` records the scope in which a pool was created. The job's own pool stops with the
    # job.
    if getattr(executor, "pgbus_scope", None) is run_scope:
        return submit_to_pool()

    # Other jobs use this pool too, so stopping this job must not terminate the pool's processes.
    return scope.for_process(submit_to_pool)


@_in_job_or_scope
def submit(
    origin: _Origin | None, run_scope: scope.Scope | None, original: Any, executor: Any, /, *args: Any, **kwargs: Any
) -> Any:
    """
    Wrap `ThreadPoolExecutor.submit()`, so that the call works for the calling job.

    In a worker, the database connections that the call uses are also cleaned up after that job.
    """
    if not args and "fn" in kwargs:  # Some libraries' wrappers of submit() accept the function by name.
        args = (kwargs.pop("fn"),)

    # Without a function, the original raises the TypeError. An InterpreterPoolExecutor, which is a subclass, pickles the
    # call, and our wrappers cannot be pickled. The pool may still start a thread, which `_call_pool()` keeps out of the job.
    if not args or type(executor).__name__ == "InterpreterPoolExecutor":
        return _call_pool(original, executor, *args, **kwargs)

    pool_call = PoolCall()
    # partial() would refuse what is not callable here. Pass that on, so that the future gets the TypeError as usual.
    function = partial(args[0], *args[1:], **kwargs) if callable(args[0]) else args[0]
    if run_scope is not None and prepare_pool_call is not None:
        function = prepare_pool_call(run_scope, executor, function)
    if origin is not None:
        function = partial(pool_call.run, function)
    function = partial(_run_for, origin, function)  # With no origin, this hides any job in the thread's own context.

    # An executor thread that starts now will also serve other jobs, so it must not be recorded in this job's scope.
    future = scope.outside_job(partial(_call_pool, original, executor, function))
    if origin is not None:
        future.pgbus_call = pool_call  # `read_future()` records the future's readers there.
        _track(origin.job, future)
    return future


@_in_job
def read_future(origin: _Origin, original: Any, future: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Wrap `Future.result()` and `Future.exception()`, to record who has read the outcome of a pool call."""
    try:
        return original(future, *args, **kwargs)
    finally:
        pool_call = getattr(future, "pgbus_call", None)  # `submit()` sets it for the calls of a job.
        if pool_call is not None and future.done():  # A read that has timed out has learnt nothing.
            pool_call.first_read_at_by_reader.setdefault(current_pool_call(), time.monotonic())
            if pool_call.has_raised:
                # The job's code may act on the error, which its `step_state` must know.
                _add_read_error(origin.job, pool_call)
        del future  # Avoid a reference cycle: the future holds its exception, whose traceback holds this frame.


def _add_read_error(job: Delivery, call: PoolCall) -> None:
    _read_errors.setdefault(job, {})[call.parent] = call

    # A job has no `step_state` until its first step, which then takes the errors that were read before.
    if job.step_state is not None:
        job.step_state.take_read_errors()

    if job not in _running_jobs:  # This thread has outlived its job, so nothing else would remove the entry.
        _read_errors.pop(job, None)


@_in_job
def add_callback(origin: _Origin, original: Any, future: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Wrap `Future.add_done_callback(fn)`, so that the callback works for the calling job."""
    args = patches.change_argument(args, kwargs, position=0, name="fn", change=partial(_bind, origin))
    return original(future, *args, **kwargs)


@_in_job
def create_result(origin: _Origin, original: Any, result: Any, /, *args: Any, **kwargs: Any) -> Any:
    """
    Wrap `ApplyResult(pool, callback, error_callback)`, so that both callbacks work for the calling job.

    A `multiprocessing` pool creates this object in `apply_async()`, `map_async()` and the like.
    """
    bind_to_job = partial(_bind, origin)
    args = patches.change_argument(args, kwargs, position=1, name="callback", change=bind_to_job)
    args = patches.change_argument(args, kwargs, position=2, name="error_callback", change=bind_to_job)
    return original(result, *args, **kwargs)


def _apply(origin: _Origin, original: Any, pool: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Wrap `apply_async(func)`, `map(func)` and the like of a `multiprocessing` pool, so that `func` works for the job."""
    if isinstance(pool, ThreadPool):  # Other pools pickle the function, and run it in another process.
        args = patches.change_argument(args, kwargs, position=0, name="func", change=partial(_bind, origin))
    return original(pool, *args, **kwargs)


apply: Final = _in_job(_apply)  # `imap()` needs the undecorated function.


@_in_job
def imap(origin: _Origin, original: Any, pool: Any, /, *args: Any, **kwargs: Any) -> Any:
    """
    Wrap `imap(func, iterable)` of a `multiprocessing` pool, so that both arguments work for the calling job.

    One of the pool's own threads reads the iterable, which may be a generator with the job's code.
    """

    def items(iterable: Iterable[Any]) -> Iterator[Any]:
        iterator = iter(iterable)
        exhausted = object()
        while (item := _run_for(origin, next, iterator, exhausted)) is not exhausted:
            yield item

    args = patches.change_argument(args, kwargs, position=1, name="iterable", change=items)
    return _apply(origin, original, pool, *args, **kwargs)
