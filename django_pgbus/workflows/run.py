"""
The state of one run of a workflow, which all workflow functions share.

    run = current_run("sleep")
    stored = run.begin(name, "sleep")         # the row from an earlier run, or None
    stored = stored or run.write(name, state=WAITING, due=seconds)
    run.suspend(stored.remaining, step=name)

An async twin is `await in_thread(sync_function, ...)`.
"""

from __future__ import annotations

import asyncio
import contextlib
import threading
import time
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from datetime import datetime
from typing import Any, Final, NoReturn, ParamSpec, TypeVar

from asgiref.sync import sync_to_async
from django.db import connections

from django_pgbus.conf import get_settings
from django_pgbus.exceptions import InvalidPayload, JobCancelled, TaskSuperseded, TaskTimeout, WorkflowError
from django_pgbus.jobs.outcomes import AwaitedStep
from django_pgbus.postgres.values import first_missing, server_encoding
from django_pgbus.queues.message import Delivery
from django_pgbus.reprs import short_repr
from django_pgbus.tasks import payload
from django_pgbus.tasks.execution import scope
from django_pgbus.tasks.execution.outcomes import StepPending, Suspension, WorkerStopping
from django_pgbus.tasks.payload import decode_result
from django_pgbus.tasks.policy import SensitiveSteps
from django_pgbus.workflows import store
from django_pgbus.workflows.store import DONE, Checkpoint

P = ParamSpec("P")
T = TypeVar("T")

MAX_NAME_LENGTH: Final = 255
# The values of one job's steps may total this many times MAX_PAYLOAD_BYTES. Every run reads them all.
TOTAL_PAYLOADS: Final = 64
MAX_DELAY_SECONDS: Final = 1e9  # about thirty years; the delay of a wait that has no timeout
SIBLING_POLL_SECONDS: Final = 0.01

# The name of the step whose function is running.
current_step: Final[ContextVar[str | None]] = ContextVar("pgbus_current_step", default=None)
# The keys in `WorkflowRun._failures` of the steps that raised in this thread or asyncio task. A task that is created
# later inherits them, and a concurrent one does not see them.
_raised: Final[ContextVar[tuple[object, ...]]] = ContextVar("pgbus_raised_steps", default=())
_creating: Final = threading.Lock()


class WorkflowRun:
    """The steps of one job, as one run sees them. Threads and coroutines of the job may share it."""

    def __init__(self, delivery: Delivery) -> None:
        self.delivery = delivery
        self._in_progress: set[object] = set()  # one member for each call of astep() that has not returned
        self._lock = threading.Lock()
        self._stored: dict[str, Checkpoint] | None = None
        self._begun: dict[str, tuple[str, int, float]] = {}  # name: kind, number, monotonic start time
        self._failures: dict[object, Callable[[], object]] = {}  # Each function stores the error of one step.
        self._count = self._last_number = self._bytes = 0
        self._has_progressed = self._cancel_requested = False

    @property
    def steps(self) -> dict[str, Checkpoint]:
        """Return the stored steps by name. The first use in a run reads them, with one query."""
        if self._stored is None:
            loaded = store.load(self.delivery.id)
            with self._lock:
                if self._stored is None:
                    self._count = len(loaded)
                    self._last_number = max((step.number for step in loaded), default=0)
                    self._bytes = sum(_size(step.value) for step in loaded)
                    self._stored = {step.name: step for step in loaded}
        return self._stored

    @property
    def known_steps(self) -> dict[str, Checkpoint]:
        """Return the steps that this run has read or written, without a query."""
        return self._stored or {}

    def values_of(self, names: SensitiveSteps) -> list[Any]:
        """Return the values of the known, finished steps with these names. Other threads may add steps meanwhile."""
        steps = list(self.known_steps.values())
        return [decode_result(step.value) for step in steps if step.state == DONE and step.name in names]

    def begin(self, name: str, kind: str) -> Checkpoint | None:
        """Start a step, and return its row if an earlier run stored one. Raises if this run must not continue."""
        require_name(name, "A step's name")
        self.check()
        if (outer := current_step.get()) is not None:
            raise WorkflowError(
                f"{kind}({name!r}) was called inside the step {outer!r}, which a replay skips. Call it after that step."
            )
        if _in_event_loop():
            raise WorkflowError(f"{kind}({name!r}) was called from async code. Use `await workflows.a{kind}()`.")
        if _in_transaction():
            raise WorkflowError(
                f"{kind}({name!r}) was called inside a transaction, whose rollback would undo the stored step. Remove "
                "atomic() or transactional=True, and use step(..., atomic=True) for database writes."
            )
        stored = self.steps.get(name)
        if stored is not None and stored.kind != kind:
            raise WorkflowError(
                f"The step {name!r} was stored by {stored.kind}(), but is now used by {kind}(). Give it a new name."
            )
        # Each run stores at least one step, or workers that are recycled after every job would never finish a workflow.
        if self.delivery.draining and self._has_progressed and (stored is None or stored.finished_at is None):
            self.halt(WorkerStopping("The worker is stopping."))
        with self._lock:
            if name in self._begun:
                raise WorkflowError(
                    f"The step name {name!r} was used twice in one run. In a loop, add the item's id to the name."
                )
            if stored is None:
                if self._count >= (limit := get_settings().MAX_WORKFLOW_STEPS):
                    raise WorkflowError(
                        f"The step {name!r} exceeds the {limit:,} steps that PGBUS['MAX_WORKFLOW_STEPS'] allows for one "
                        "job. Enqueue a new job for the remaining work."
                    )
                self._count += 1
                self._last_number += 1
            self._begun[name] = kind, self._last_number if stored is None else stored.number, time.monotonic()
        for key in _raised.get():
            if (store_failure := self._failures.get(key)) is not None:
                store_failure()
                self._failures.pop(key, None)
        return stored

    def before_next_step(self, store_failure: Callable[[], object]) -> None:
        """Call `store_failure` if the calling thread or asyncio task begins another step, before that step runs."""
        self._failures[key := object()] = store_failure
        _raised.set((*(earlier for earlier in _raised.get() if earlier in self._failures), key))

    def check(self) -> None:
        """Raise if the run is suspended, has lost its lease, was cancelled or has timed out."""
        delivery = self.delivery
        if delivery.halt is not None:
            raise delivery.halt
        if delivery.superseded:
            self._superseded()
        if delivery.discard or self._cancel_requested:
            delivery.discard = delivery.cancel_seen = True
            raise JobCancelled("The job was cancelled.")
        if delivery.hand_back:
            self.halt(WorkerStopping("The worker is stopping."))
        # The job has caught its timeout, or this is one of its other threads. Every other reason to stop it is above.
        if (started := scope.current()) is not None and started.stopped:
            raise TaskTimeout("The task ran longer than its timeout, so it cannot start another step.")

    def fence(self) -> None:
        """Lock the job's row, in a transaction that locks other rows before `write()`. Raises TaskSuperseded."""
        if not store.fence(self.delivery):
            self._superseded()

    def write(
        self,
        name: str,
        *,
        state: str = DONE,
        value: str | None = None,
        key: str | None = None,
        batch_id: int | None = None,
        due: datetime | float | None = None,
        atomic: bool = False,
    ) -> Checkpoint:
        """
        Store a step that `begin()` started, alone or in the caller's transaction, and return its row.

        `value` comes from `encode()`, and `due` is a time or a number of seconds. Raises TaskSuperseded if the lease is
        lost, so that the caller's transaction is rolled back.
        """
        kind, number, began = self._begun[name]
        written = store.write(
            self.delivery,
            name,
            kind=kind,
            number=number,
            state=state,
            value=value,
            key=key,
            batch_id=batch_id,
            due=due,
            atomic=atomic,
            ran_for=time.monotonic() - began,
        )
        if written is None:
            self._superseded()
        if written.discard_requested:
            self._cancel_requested = True
        if written.step is None:
            # An earlier try was committed, but its reply was lost.
            if not _in_transaction() and (stored := self.reload(name)) is not None:
                return stored
            # Roll back the caller's transaction. The next run replays the stored value.
            self.halt(StepPending(0.0, AwaitedStep(step=name)))
        self._remember(name, written.step)
        return written.step

    def reload(self, name: str) -> Checkpoint | None:
        """Read a step's row again, after a transaction whose outcome is unknown."""
        stored = next(iter(store.load(self.delivery.id, name)), None)
        self._remember(name, stored)
        return stored

    def _remember(self, name: str, stored: Checkpoint | None) -> None:
        steps = self.steps
        with self._lock:
            if (before := steps.pop(name, None)) is not None:
                self._bytes -= _size(before.value)
            if stored is not None:
                steps[name] = stored
                self._bytes += _size(stored.value)
                self._has_progressed = True

    def encode(self, name: str, value: Any) -> str:
        """Return a step's value as it is stored. Raises InvalidPayload if it cannot be stored or exceeds a limit."""
        text = encode_value(value, "result")
        limit = TOTAL_PAYLOADS * get_settings().MAX_PAYLOAD_BYTES
        if (total := self._bytes + _size(text)) > limit:
            raise InvalidPayload(
                f"With {name!r}, the values of the job's steps take {total:,} bytes, and the limit is {limit:,} "
                f"({TOTAL_PAYLOADS} times PGBUS['MAX_PAYLOAD_BYTES']). Store the data and return its key.",
                path="value",
            )
        return text

    def suspend(self, delay: float | None, key: str | None = None, *, step: str) -> NoReturn:
        """End this run. The job runs again after `delay` seconds (None for no limit), or when `key` gets a message."""
        seconds = MAX_DELAY_SECONDS if delay is None else min(max(delay, 0.0), MAX_DELAY_SECONDS)
        self.halt(StepPending(seconds, AwaitedStep(step=step, key=key)))

    def halt(self, reason: BaseException) -> NoReturn:
        """End this run with `reason`, even if the job's code catches it. The first reason decides the outcome."""
        with self._lock:
            if self.delivery.halt is None:
                self.delivery.halt = reason
        raise self.delivery.halt

    @contextlib.contextmanager
    def in_progress(self) -> Iterator[None]:
        """Make `finish_running_steps()` wait for the block."""
        self._in_progress.add(call := object())
        try:
            yield
        finally:
            self._in_progress.discard(call)

    async def finish_running_steps(self) -> None:
        """Wait until the concurrent async steps are stored. They would run again if the run ended before that."""
        if current_step.get() is not None:  # The caller would wait for its own step.
            return
        while self._in_progress:  # noqa: ASYNC110  (The steps may run in other event loops.)
            await asyncio.sleep(SIBLING_POLL_SECONDS)

    def _superseded(self) -> NoReturn:
        self.delivery.halt = TaskSuperseded("The job lost its lease and may be running in another worker.")
        raise self.delivery.halt


def current_run(function: str) -> WorkflowRun:
    """Return the run of the calling job. `function` names the public function in the error that is raised outside one."""
    delivery = scope.running_job()
    if delivery is None:
        raise WorkflowError(
            f"workflows.{function}() must be called in a task that pgbus runs, but none is running. Enqueue the task with "
            "the pgbus backend instead of calling it. An event or stream handler cannot have steps: enqueue a task "
            "from it. In tests, use django_pgbus.testing.run_workflow()."
        )
    if delivery.workflow is None:
        with _creating:
            if delivery.workflow is None:
                delivery.workflow = WorkflowRun(delivery)
    run: WorkflowRun = delivery.workflow
    return run


async def in_thread(function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
    """Call a sync workflow function from async code. If it suspends the run, let concurrent steps finish first."""
    try:
        return await sync_to_async(function)(*args, **kwargs)
    except Suspension:
        await current_run(function.__name__).finish_running_steps()
        raise


def encode_value(value: Any, path: str) -> str:
    """Return the stored form of a step's or a message's value. Raises InvalidPayload, which calls the value `path`."""
    # decode_result() restores typed values only if their stored paths start with "result".
    text = payload.encode_typed(value, path, "The value takes", payload.RESULT_SEPARATOR, root="result")
    if not text.isascii() and (missing := first_missing(text)):
        raise InvalidPayload(
            f"The value contains U+{ord(missing):04X}, which the database's encoding {server_encoding()} lacks.",
            path=path,
        )
    return text


def decode(step: Checkpoint) -> Any:
    """Return a step's value. The first run uses this too, so that it gets the same value as a replay."""
    return payload.decode_result(step.value)


def require_name(name: object, what: str) -> None:
    """Raise TypeError or ValueError unless `name` is valid as a step's name or a message key. `what` starts the error."""
    if not isinstance(name, str):
        raise TypeError(f"{what} must be a string, got {type(name).__name__}.")
    if not 0 < len(name) <= MAX_NAME_LENGTH:
        raise ValueError(f"{what} must have 1 to {MAX_NAME_LENGTH} characters, got {len(name):,}.")
    invalid = "\0" if "\0" in name else None
    if invalid is None and not name.isascii():
        invalid = next((c for c in name if "\ud800" <= c <= "\udfff"), None) or first_missing(name)
    if invalid:
        raise ValueError(f"{what} contains {short_repr(invalid)}, which the database cannot store.")


def _size(value: str | None) -> int:
    if value is None:
        return 0
    return len(value) if value.isascii() else len(value.encode())


def _in_event_loop() -> bool:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True


def _in_transaction() -> bool:
    """Return whether the job has a transaction open in any database. As for durable=True, a TestCase's is ignored."""
    return any(
        not getattr(block, "_from_testcase", False)
        for connection in connections.all(initialized_only=True)
        for block in connection.atomic_blocks
    )
