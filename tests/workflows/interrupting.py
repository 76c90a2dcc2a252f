"""Run a program of `programs.py` as a plain function, or as a job that is interrupted at chosen points."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import inspect
import threading
import time
import uuid
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from types import SimpleNamespace
from unittest import mock

from asgiref.sync import async_to_sync
from django.db import connection, connections, transaction

from django_pgbus import GiveUp, Snooze, TryLater, Unique, task, workflows
from django_pgbus.exceptions import JobNotUnique, TaskTimeout
from django_pgbus.runtime.execution import scope, thread_calls
from django_pgbus.runtime.execution.executor import Executor
from django_pgbus.runtime.execution.timeouts import TimeoutWatch
from django_pgbus.storage.jobs import end, recover
from django_pgbus.storage.jobs.outcomes import StoredOutcome
from django_pgbus.workflows import history, patience, store
from tests.support.constrained import claim_and_pick_up
from tests.support.queueing import requeue
from tests.support.sessions import execute
from tests.workflows import scripted

CRASH, LOST_LEASE, STOP, FORCED_STOP, TIMEOUT = KINDS = ("crash", "lost lease", "stop", "forced stop", "timeout")
HANG_SECONDS = 20.5  # An async run that takes this long is stuck.
MAX_RUNS = 400
SLOW_SECONDS = 0.06  # Code outside steps that takes this long outlasts the first patience and the grace of a replay.
SLOW_RUNS = 3


@task(max_attempts=MAX_RUNS, backoff=lambda exception, result: 0)
def generated():
    return scripted.script()


@task(max_attempts=MAX_RUNS, backoff=lambda exception, result: 0, timeout=HANG_SECONDS)
async def agenerated():
    return await scripted.script()


@task(transactional=True)
def child(name, failing=False):
    if failing:
        raise GiveUp
    return scripted.write_effect(name)


@task(transactional=True, unique=Unique(key=lambda name: name))
def unique_child(name):
    return scripted.write_effect(name)


class Declined(Exception):
    pass


class Killed(BaseException):
    """The process is dead, so the code that still runs has no effect."""


def describe(value):
    """Return what a workflow can tell about an error, or any other value unchanged."""
    while isinstance(value, BaseExceptionGroup):
        value = value.exceptions[0]
    if isinstance(value, Declined):
        return f"Declined by {value.args[0]}"
    return type(value).__name__ if isinstance(value, BaseException) else value


async def in_task_group(*calls):
    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(call) for call in calls]
    return [one.result() for one in tasks]


def then(*calls, last):
    """Return a coroutine for each function in `calls`, and one that awaits `last()` once those have all ended."""
    events = [asyncio.Event() for _ in calls]

    async def announcing(call, event):
        try:
            return await call()
        finally:
            event.set()

    async def waiting():
        for event in events:
            await event.wait()
        return await last()

    return [*map(announcing, calls, events), waiting()]


def for_job(function):
    """Return a function that calls `function` in another thread as part of the calling job, as a worker arranges."""
    job_scope, context = scope.thread_state.scope, contextvars.copy_context()

    def call():
        scope.thread_state.scope = job_scope
        try:
            return context.run(function)
        finally:
            connections.close_all()

    return call


def in_pool(*functions):
    """Call the functions concurrently. When all have ended, return their values or raise the first one's error."""
    with ThreadPoolExecutor(len(functions)) as pool:
        futures = [pool.submit(for_job(function)) for function in functions]
    return [future.result() for future in futures]


def in_threads(*functions):
    """Do the same as `in_pool()`, with threads that catch their own errors."""
    values, errors = {}, {}

    def call(index):
        try:
            values[index] = functions[index]()
        except BaseException as error:
            errors[index] = error

    threads = [threading.Thread(target=for_job(partial(call, index))) for index in range(len(functions))]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if errors:
        raise errors[min(errors)]
    return [values[index] for index in sorted(values)]


def as_async(func):
    async def call():
        await asyncio.sleep(0)
        return func()

    return call


def keep_alive():
    """Start a task that never ends, as a client does when it connects."""
    keep_alive.task = asyncio.create_task(asyncio.sleep(3600))


def load(program, **names):
    """Return the program's function, which sees `names` and the helpers above."""
    names |= {one.__name__: one for one in (asyncio, describe, in_task_group, then, in_pool, in_threads, as_async)}
    exec(compile(program.source, f"<workflow {program.seed}>", "exec"), names)
    return names["workflow"]


# --- The expected outcome ---------------------------------------------------------------------------


def expected_outcome(program):
    """Call the program once, without pgbus: no wait ends the run, and whatever fails only once works at once."""
    committed, completed = [], []

    def step(name, func, atomic=False, max_attempts=None):
        value = func()
        (committed if atomic else completed).append(name)
        return value

    async def astep(name, func, **options):
        if inspect.iscoroutinefunction(func):
            value = await func()
            return step(name, lambda: value, **options)
        return step(name, func, **options)

    def receive(name, key, timeout=None, default=None):
        if name in [*program.early_messages, *program.late_messages, "answer"]:
            return f"message for {name}"
        if default is None:
            raise workflows.ReceiveTimeout
        return default

    def gather(name, calls):
        if calls is None:
            raise JobNotUnique.__new__(JobNotUnique)
        committed.extend(name for _, (name, failing) in calls if not failing)
        if any(failing for _, (_, failing) in calls):
            raise workflows.ChildFailed
        return [name for _, (name, _) in calls]

    def awaitable(function):
        return lambda *args, **kwargs: as_async(lambda: function(*args, **kwargs))()

    def works(name, *_):
        return lambda: name

    def loses(name, until):
        async def func():
            while until not in committed:  # noqa: ASYNC110
                await asyncio.sleep(0)
            return name

        return func

    waits = {"sleep": lambda name, seconds: None, "receive": receive, "gather": gather}
    workflow = load(
        program,
        workflows=SimpleNamespace(step=step, astep=astep, **waits, **{f"a{k}": awaitable(v) for k, v in waits.items()}),
        **dict.fromkeys(
            ("works", "fails_once", "snoozes_once", "tries_later_once", "outlasts", "fails_once_during"), works
        ),
        fails=lambda name, until: mock.Mock(side_effect=Declined(name)),
        hangs=lambda name, until: asyncio.Event().wait,
        **dict.fromkeys(("asks", "connects"), works),
        **dict.fromkeys(("aslow", "request"), lambda *_: asyncio.sleep(0)),
        slow=str,
        keep_alive=str,
        loses=loses,
        children=children,
        rejected=lambda name, until: None,
        key=str,
    )
    value = async_to_sync(workflow)() if program.is_async else workflow()
    return {"value": value, "atomic effects": sorted(committed), "other effects": sorted(completed)}


def children(name, failing=False):
    return [(child, [f"{name}a", False]), (child, [f"{name}b", failing])]


# --- The outcome of a job ---------------------------------------------------------------------------


class Job:
    """
    One job of a program, which the worker's executor runs until it has ended.

    `interruptions` maps points, such as "before call s1", to one of KINDS. Each happens the first time that a run which
    has not been interrupted yet reaches its point.
    """

    def __init__(self, program, interruptions=()):
        self.program = program
        self.interruptions = dict(interruptions)
        self.points = {}  # the points that were reached, in order
        self.history = []
        self.reached = set()  # the steps that have been called or stored
        self.failed_once = set()
        self.slow_runs = Counter()
        self.completed = Counter()  # how often the function of each ordinary step has done its work
        self.prefix = uuid.uuid4().hex
        self.lock = threading.Lock()
        self.run = None

    def outcome(self):
        """Run the job and its children, and return what `expected_outcome()` returns."""
        helpers = (
            *(self.works, self.fails, self.fails_once, self.snoozes_once, self.tries_later_once, self.hangs),
            *(self.outlasts, self.fails_once_during, self.rejected, self.key, children),
            *(self.slow, self.aslow, self.request, self.loses, self.asks, self.connects, keep_alive),
        )
        workflow = load(self.program, workflows=workflows, **{one.__name__: one for one in helpers})
        execute("DELETE FROM pgbus_event_counts")
        for name in self.program.early_messages:
            self.send(name)
        result = (agenerated if self.program.is_async else generated).enqueue()
        self.id, self.unsent = int(result.id), set(self.program.late_messages)
        with scripted.running(workflow), self.watching(), impatient():
            problem = self.run_to_end()
        result.refresh()
        if problem or result.status != "SUCCESSFUL":
            value = problem or f"failed with {result.errors[-1].exception_class_path}"
            execute("TRUNCATE pgbus_messages, pgbus_delayed, pgbus_uniqueness_keys")
        else:
            value = result.return_value
        return {
            "value": value,
            "atomic effects": sorted(scripted.effects()),
            "other effects": sorted(self.completed.elements()),
        }

    # --- the functions of steps ---------------------------------------------------------------------

    def works(self, name, error=lambda: None):
        def func():
            self.point(f"before call {name}")
            self.reached.add(name)
            is_atomic = connection.in_atomic_block
            if is_atomic:
                scripted.write_effect(name)
            if (raised := error()) is None and not is_atomic:
                self.completed[name] += 1
            self.history.append(f"{name} {'returns' if raised is None else f'raises {type(raised).__name__}'}")
            self.point(f"after call {name}")
            if raised is not None:
                raise raised
            return name

        return func

    def raises_once(self, name, error):
        def first_time():
            is_first = name not in self.failed_once
            self.failed_once.add(name)
            return error if is_first else None

        return self.works(name, first_time)

    def fails(self, name, until):
        return self.works(name, lambda: None if until in self.reached else Declined(name))

    def fails_once(self, name):
        return self.raises_once(name, Declined(name))

    def snoozes_once(self, name):
        return self.raises_once(name, Snooze(60))

    def tries_later_once(self, name):
        return self.raises_once(name, TryLater(delay=60))

    def hangs(self, name, until):
        async def func():
            if until not in self.reached:
                self.history.append(f"{name} hangs")
                await self.until(lambda: False)
                raise Snooze(0)  # The run is ending, and waits for this step.
            return self.works(name)()

        return func

    def outlasts(self, name, other):
        async def func():
            self.works(name)()
            await self.until(lambda: other in self.failed_once)
            for _ in range(20):  # Let the other step's error reach the workflow.
                await asyncio.sleep(0)
            return name

        return func

    def fails_once_during(self, name, other):
        async def func():
            await self.until(lambda: other in self.reached)
            return self.fails_once(name)()

        return func

    def loses(self, name, until):
        async def func():
            await self.until(lambda: until in self.reached)
            if until not in self.reached:
                raise Snooze(0)  # The run is ending, and waits for this step.
            return self.works(name)()

        return func

    def asks(self, name, answer):
        return self.works(name, lambda: self.send(answer))

    def connects(self, name):
        async def func():
            keep_alive()
            return self.works(name)()

        return func

    # --- code outside steps -------------------------------------------------------------------------

    def delay(self, after):
        """Return SLOW_SECONDS for the first calls once the step `after` has been reached, and otherwise 0."""
        self.slow_runs[after] += after in self.reached
        return SLOW_SECONDS if 0 < self.slow_runs[after] <= SLOW_RUNS else 0

    def slow(self, after):
        time.sleep(self.delay(after))

    async def aslow(self, after):
        await asyncio.sleep(self.delay(after))

    async def request(self):
        """Wait for an event that no task of the job sets, as an HTTP client does."""
        if "ask" not in self.reached:
            asyncio.get_running_loop().call_later(SLOW_SECONDS, (answered := asyncio.Event()).set)
            await answered.wait()

    async def until(self, condition):
        """Wait until `condition()` is true, or the run is ending, in which case it may never become true."""
        run = self.run
        while not (condition() or run.killed or run.delivery.halt or run.scope.stopped):  # noqa: ASYNC110
            await asyncio.sleep(0.001)

    def rejected(self, name, until):
        return [(unique_child, [name])] * (1 if until in self.reached else 2)

    def key(self, name):
        return f"{self.prefix}-{name}"

    def send(self, name):
        workflows.send(self.key(name), f"message for {name}")

    # --- interruptions ------------------------------------------------------------------------------

    @contextlib.contextmanager
    def watching(self):
        """Add the points around each store, and find the timeout of each async run."""
        write, timeout = store.write, asyncio.timeout
        fence = store.fence

        def watched_fence(delivery):
            # A task group cancels the siblings of a killed step, which no dead process could store.
            if self.run.killed:
                raise Killed
            return fence(delivery)

        def watched_write(delivery, name, **fields):
            what = f"{name} as {fields['state']}"
            self.point(f"before storing {what}")
            if (written := write(delivery, name, **fields)) is not None:
                self.reached.add(name)
                self.history.append(f"stores {what}")
            self.point(f"after storing {what}")
            return written

        def watched_timeout(seconds):
            limit = timeout(seconds)
            if seconds == HANG_SECONDS:
                self.run.limit = limit
            return limit

        with (
            mock.patch.multiple(store, write=watched_write, fence=watched_fence),
            mock.patch("asyncio.timeout", watched_timeout),
        ):
            yield

    def point(self, point):
        run = self.run
        if run.has_ended:
            raise Killed
        with self.lock:
            self.points[point] = None
            kind = None if run.interruption else self.interruptions.pop(point, None)
            if kind:
                run.interruption, run.killed = kind, kind == CRASH
                run.loses_lease = kind == LOST_LEASE
                self.history.append(kind.upper())
        if run.killed:
            raise Killed
        if run.loses_lease:  # The run is not told, and goes on.
            with ThreadPoolExecutor(1) as pool:
                if pool.submit(requeue_unless_locked, run.delivery).result():
                    run.loses_lease = False
        if kind in {STOP, FORCED_STOP}:
            run.delivery.draining = True
        if kind == FORCED_STOP:
            run.delivery.hand_back = True
            if self.program.is_async:
                self.in_loop(run.task.cancel)
        if kind == TIMEOUT:
            run.scope.stop()
            if self.program.is_async:
                self.in_loop(lambda: run.limit.reschedule(0))
            elif threading.current_thread() is run.thread:
                raise TaskTimeout

    def in_loop(self, function):
        """Let the run's event loop call `function`, at the next `await` if the caller is a coroutine."""
        called = threading.Event()

        def call():
            with contextlib.suppress(RuntimeError):  # The job's function has ended, and so has its timeout.
                function()
            called.set()

        self.run.task.get_loop().call_soon_threadsafe(call)
        if not in_event_loop():
            called.wait(HANG_SECONDS)

    # --- the worker ---------------------------------------------------------------------------------

    def run_to_end(self):
        """Return None when the job has ended, or the reason why it never will."""
        for _ in range(MAX_RUNS):
            if claimed := claim_and_pick_up(limit=1).taken:
                self.run_once(claimed[0])
                if time.monotonic() - self.run.began >= HANG_SECONDS:
                    return "a run hangs"
                continue
            delayed = execute("SELECT extract(epoch FROM due_at - now()) FROM pgbus_delayed WHERE id = %s", [self.id])
            if not delayed:
                return None
            seconds = float(delayed[0][0])
            waiting = self.unsent.intersection(one.name for one in store.load(self.id)) if self.unsent else ()
            if seconds > 0 and waiting:
                self.unsent.remove(name := max(waiting))
                self.send(name)
            elif seconds > 1e8:
                return "waits forever"
            elif seconds > 0:
                for table, column in (("pgbus_steps", "job_id"), ("pgbus_delayed", "id")):
                    shift = f"UPDATE {table} SET due_at = due_at - make_interval(secs => %s) WHERE {column} = %s"
                    execute(shift, [seconds + 1, self.id])
            recover.move_due(["default"])
        return "never ends"

    def run_once(self, delivery):
        self.run = run = SimpleNamespace(
            delivery=delivery,
            scope=scope.Scope(),
            thread=threading.current_thread(),
            began=time.monotonic(),
            interruption=None,
            killed=False,
            has_ended=False,
            loses_lease=False,
        )
        executor = Executor(worker="test", watch=TimeoutWatch())
        prepared = executor.prepare(delivery)
        if self.program.is_async and delivery.id == self.id:
            outcome = async_to_sync(self.arun)(executor, prepared)
        else:
            with mock.patch.object(scope.thread_state, "scope", run.scope):
                outcome = prepared.sync()
        if delivery.id == self.id:
            self.history.append(
                f"-> {'killed' if run.killed else getattr(outcome, 'reason', type(outcome).__name__)}\n"
            )
        if run.killed or run.loses_lease or not isinstance(outcome, StoredOutcome):
            requeue(delivery)
        else:
            end.transition_for(outcome)([outcome], time.monotonic())

    async def arun(self, executor, prepared):
        run = self.run

        async def job():
            scope.of_async_job.set(run.scope)
            try:
                run.outcome = await executor.arun(prepared)
            except BaseException as error:
                run.outcome = executor.outcome_after_internal_error(prepared, error)

        thread_calls.track(asyncio.get_running_loop())
        run.task = asyncio.create_task(job())
        await asyncio.wait([run.task])
        # In a worker, a step that outlives its run races with the run's outcome. Here it always loses.
        run.has_ended = True
        while others := asyncio.all_tasks() - {asyncio.current_task()}:
            for other in others:
                other.cancel()
            await asyncio.gather(*others, return_exceptions=True)
        return run.outcome


@contextlib.contextmanager
def impatient():
    """Shorten the times for which a run waits, and lengthen those between runs, which the test skips."""
    limits = {"SECONDS": (SLOW_SECONDS / 2, SLOW_SECONDS, SLOW_SECONDS * 2), "DELAYS": (20000,)}
    with mock.patch.multiple(patience, **limits), mock.patch.object(history, "GRACE_SECONDS", SLOW_SECONDS / 6):
        yield


def requeue_unless_locked(delivery):
    """Requeue a job as the sweep for expired leases does, and return False if a transaction of its run prevents that."""
    try:
        with transaction.atomic():
            is_free = execute("SELECT id FROM pgbus_messages WHERE id = %s FOR UPDATE SKIP LOCKED", [delivery.id])
            return bool(is_free and requeue(delivery))
    finally:
        connections.close_all()


def in_event_loop():
    return asyncio._get_running_loop() is not None
