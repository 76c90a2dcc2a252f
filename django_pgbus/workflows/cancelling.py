"""
`on_cancel()`: register a job that undoes a workflow's work if the workflow is cancelled.

Such a compensation is stored together with a step of the kind "on_cancel". That step's value is a JSON object:

    task         the job's task
    step         the step inside whose function it was registered, if any
    withdrawn    present after withdraw_on_cancel()
    enqueued_as  the job's id, once it is enqueued
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator

from asgiref.sync import sync_to_async

from django_pgbus.exceptions import JobCancelled, TaskTimeout, WorkflowError
from django_pgbus.runtime.execution.outcomes import WorkerStopping
from django_pgbus.runtime.execution.runnable import scrubber_of
from django_pgbus.storage.formats.document import Document
from django_pgbus.storage.jobs.outcomes import NewJob
from django_pgbus.storage.postgres import retrying
from django_pgbus.storage.postgres.idle_transactions import atomically
from django_pgbus.storage.queues import wake
from django_pgbus.tasks import create, default_keys, middleware
from django_pgbus.tasks.masking import parameters_with_secrets
from django_pgbus.tasks.task import with_sensitive
from django_pgbus.workflows import compensations, store
from django_pgbus.workflows.calls import CallLike, checked_call
from django_pgbus.workflows.run import (
    WorkflowRun,
    current_run,
    current_step,
    decode,
    encode_value,
    in_thread,
    require_name,
)

KIND = "on_cancel"


def on_cancel(name: str, call: CallLike) -> None:
    """
    Register a job that is enqueued exactly once if this workflow is cancelled, expires or is discarded as a dead letter.

    `call` is `task`, `(task, args)` or `(task, args, kwargs)`. Only the first run reads it. The job's uniqueness key and
    limits can make it wait, but never reject it.

    Inside an atomic step, the job is registered if and only if the step is stored. Inside another step, it is registered
    at once, and stays registered if the step fails.
    """
    run = current_run("on_cancel")
    delivery = run.delivery
    delivery.has_compensations = True
    if (outer := current_step.get()) is not None:
        with run.halt_on_database_error(only_outages=True):
            _register_inside(run, name, call, outer)
        return
    with _even_if_stopped(run, lambda: _register_without_begin(run, name, call)):
        if (stored := run.begin(name, KIND)) is not None:
            _require_same_call(stored, outer=None)
            return
    job = _job_of(run, call)

    def register() -> None:
        run.write(name, value=_step_value(job))
        compensations.add(delivery.id, name, job)

    try:
        atomically(register)
    except Exception as error:  # The workflow must not go on as if the job were registered.
        run.halt_and_raise(error)


async def aon_cancel(name: str, call: CallLike) -> None:
    """See on_cancel()."""
    await in_thread(on_cancel, name, call)


def withdraw_on_cancel(name: str) -> None:
    """
    Withdraw the job that `on_cancel(name, ...)` registered, because the work can no longer be undone.

    Inside an atomic step, the job is withdrawn if and only if the step is stored.
    """
    run = current_run("withdraw_on_cancel")
    if isinstance(name, str):  # Any other value gets the WorkflowError below.
        require_name(name, "A step's name")
    is_in_step = current_step.get() is not None
    with run.halt_on_database_error(only_outages=is_in_step):
        # A step that was registered in the current transaction is not among the run's steps yet.
        step = (run.steps.get(name) or _load(run, name)) if isinstance(name, str) else None
    if step is None or step.kind != KIND:
        raise WorkflowError(
            f"withdraw_on_cancel() expects the name of an earlier on_cancel() of this job, got {name!r}."
        )

    def withdraw() -> None:
        if not compensations.withdraw(run.delivery, name):
            run.raise_superseded()

    if "withdrawn" in decode(step):
        return
    if not is_in_step:
        # This call may be in an `except` block, which a replay must enter too. So begin a step, which stores the errors
        # that the code has caught. That step is never stored itself, so its name is freed afterwards.
        label = f"withdraw_on_cancel({step.number})"
        with _even_if_stopped(run, lambda: retrying(withdraw)):
            run.begin(label, "withdraw_on_cancel")
        run.unregister(label)
    with run.halt_on_database_error(only_outages=is_in_step):
        retrying(withdraw)


async def awithdraw_on_cancel(name: str) -> None:
    """See withdraw_on_cancel()."""

    def awithdraw_on_cancel() -> None:  # Passed to `in_thread`, `name` would be taken for a new step's name.
        withdraw_on_cancel(name)

    if current_step.get() is None:
        await in_thread(awithdraw_on_cancel)
    else:
        await sync_to_async(awithdraw_on_cancel)()


@contextlib.contextmanager
def _even_if_stopped(run: WorkflowRun, action: Callable[[], None]) -> Iterator[None]:
    """
    Call `action` even if the block raises because the job is cancelled, has timed out or its worker is stopping.

    The step before the block has done its work, so its compensation must still be registered or withdrawn. This does not
    apply to code that was told to stop earlier, or has caught an error that is not stored (`run.failures`). Such code is
    in an `except` or `finally` block, which a replay may skip.
    """
    delivery = run.delivery
    is_first_to_learn = not run.is_halted and not delivery.cancel_seen and current_step.get() is None
    try:
        yield
    except (JobCancelled, TaskTimeout, WorkerStopping):
        if is_first_to_learn and not run.failures:
            action()
        raise


def _job_of(run: WorkflowRun, call: CallLike) -> NewJob:
    task, _, backend, payload = checked_call(call, "call")
    backend.validate_task(task)
    scrub = scrubber_of(run.delivery)
    sensitive = parameters_with_secrets(task, payload.args, payload.kwargs, scrub) if scrub else ()
    context = middleware.capture(task.module_path)
    document = Document(options={"sensitive": sensitive} if sensitive else {}, context=context)
    default_keys.prepare(task)
    [job] = create.new_jobs(backend, with_sensitive(task, sensitive), [payload], document)
    # Nobody could handle a rejection when the workflow is discarded, so a taken key or a full limit makes the job wait.
    job.constraints = job.constraints.changed(lambda rule: rule.without_rejection())
    return job


def _step_value(job: NewJob, outer: str | None = None) -> str:
    """Return the step's value. It omits the arguments, because only the job's own task knows which are sensitive."""
    return encode_value({"task": job.task, "step": outer} if outer else {"task": job.task}, "result")


def _load(run: WorkflowRun, name: str) -> store.Checkpoint | None:
    """Read a step without caching it, because the caller's transaction may be rolled back."""
    return next(iter(store.load(run.delivery.id, name)), None)


def _require_same_call(stored: store.Checkpoint, outer: str | None) -> None:
    if stored.kind != KIND or decode(stored).get("step") != outer:
        raise WorkflowError(
            f"on_cancel() expects a name of its own, but another call of this job uses {stored.name!r}. In a loop, add "
            "the item's id to the name."
        )


def _register_inside(run: WorkflowRun, name: str, call: CallLike, outer: str) -> None:
    """Register a job from the function of the step `outer`, which may run several times."""
    require_name(name, "A step's name")
    if (stored := _load(run, name)) is not None:
        _require_same_call(stored, outer)
        return
    # Only the checks of the name and of the number of steps are needed. The name is freed again, because this call may
    # be repeated in the same run after a rollback.
    run.register(name, KIND, stored=None)
    run.unregister(name)
    _register_without_begin(run, name, call, outer)
    wake.once_committed(lambda: run.reload(name))  # The run must not know of a step that is rolled back.


def _register_without_begin(run: WorkflowRun, name: str, call: CallLike, outer: str | None = None) -> None:
    """Register a job where `run.begin()` would raise: inside a step, or in a run that must stop."""
    if outer is None and name in run.steps:  # An earlier run has registered it.
        return
    job = _job_of(run, call)
    number = max((step.number for step in list(run.steps.values())), default=0) + 1

    def register() -> None:
        written = store.write(run.delivery, name, kind=KIND, number=number, value=_step_value(job, outer))
        if written is None:
            run.lock_job_or_raise()
        elif written.step is not None:  # Otherwise the step existed, so the job was already registered.
            compensations.add(run.delivery.id, name, job)

    atomically(register)
