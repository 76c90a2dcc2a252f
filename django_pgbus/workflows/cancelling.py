"""`on_cancel()`: register a job that undoes a workflow's work if the workflow is cancelled."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator

from asgiref.sync import sync_to_async

from django_pgbus.exceptions import JobCancelled, TaskTimeout, WorkflowError
from django_pgbus.jobs import create
from django_pgbus.jobs.document import Document
from django_pgbus.jobs.outcomes import NewJob
from django_pgbus.postgres import atomically
from django_pgbus.tasks import middleware
from django_pgbus.tasks.execution.outcomes import WorkerStopping
from django_pgbus.tasks.execution.runnable import scrubber_of
from django_pgbus.tasks.masking import receiving_secrets
from django_pgbus.tasks.task import with_sensitive
from django_pgbus.workflows import compensations, store
from django_pgbus.workflows.calls import CallLike, checked_call
from django_pgbus.workflows.run import WorkflowRun, current_run, current_step, decode, encode_value, in_thread

KIND = "on_cancel"


def on_cancel(name: str, call: CallLike) -> None:
    """
    Register a job that is enqueued exactly once if this workflow is cancelled, is discarded or expires.

    `call` is `task`, `(task, args)` or `(task, args, kwargs)`. Only the first run reads it. The job's uniqueness key and
    limits can make it wait, but never reject it.
    """
    run = current_run("on_cancel")
    delivery = run.delivery
    delivery.has_compensations = True
    with _even_if_stopped(run, lambda: _register_late(run, name, call)):
        if run.begin(name, KIND) is not None:
            return
    job = _job_of(run, call)

    def register() -> None:
        run.write(name, value=_shown(job))
        compensations.add(delivery.id, name, job)

    try:
        atomically(register)
    except Exception as error:  # The workflow must not go on as if the job were registered.
        run.halt(error)


async def aon_cancel(name: str, call: CallLike) -> None:
    """See on_cancel()."""
    await in_thread(on_cancel, name, call)


def withdraw_on_cancel(name: str) -> None:
    """
    Withdraw the job that `on_cancel(name, ...)` registered, because the work can no longer be undone.

    Inside an atomic step, the job is withdrawn if and only if the step is stored.
    """
    run = current_run("withdraw_on_cancel")
    if not isinstance(name, str) or (step := run.steps.get(name)) is None or step.kind != KIND:
        raise WorkflowError(
            f"withdraw_on_cancel() expects the name of an earlier on_cancel() of this job, got {name!r}."
        )

    def withdraw() -> None:
        run.fence()
        compensations.withdraw(run.delivery.id, name)

    if "withdrawn" in decode(step):
        return
    if current_step.get() is None:
        # Beginning a step stores the errors that the code has caught, so a replay also reaches this call.
        with _even_if_stopped(run, lambda: atomically(withdraw)):
            run.begin(label := f"withdraw_on_cancel({step.number})", "withdraw_on_cancel")
        run.allow_again(label)
    atomically(withdraw)


async def awithdraw_on_cancel(name: str) -> None:
    """See withdraw_on_cancel()."""

    def awithdraw_on_cancel() -> None:  # `in_thread` would take `name` for the name of this call's step.
        withdraw_on_cancel(name)

    await (in_thread(awithdraw_on_cancel) if current_step.get() is None else sync_to_async(awithdraw_on_cancel)())


@contextlib.contextmanager
def _even_if_stopped(run: WorkflowRun, action: Callable[[], None]) -> Iterator[None]:
    """
    Call `action` if the block is the first to learn that the run must stop, because the step before it has done its work.

    Code that was already told to stop, or has caught an error that is not stored, is in a handler that a replay may skip.
    """
    delivery = run.delivery
    is_first = delivery.halt is None and not delivery.cancel_seen and current_step.get() is None
    try:
        yield
    except (JobCancelled, TaskTimeout, WorkerStopping):
        if is_first and not run.failures:
            action()
        raise


def _job_of(run: WorkflowRun, given: CallLike) -> NewJob:
    task, _, backend, payload = checked_call(given, "call")
    backend.validate_task(task)
    scrub = scrubber_of(run.delivery)
    sensitive = receiving_secrets(task, payload.args, payload.kwargs, scrub) if scrub else ()
    around = Document(options={"sensitive": sensitive} if sensitive else {}, context=middleware.capture())
    [job] = create.new_jobs(backend, with_sensitive(task, sensitive), [payload], around)
    job.constraints = job.constraints.changed(lambda rule: rule.without_rejection())
    return job


def _shown(job: NewJob) -> str:
    """Return the step's value. It omits the arguments, because only the job's own task knows which are sensitive."""
    return encode_value({"task": job.task}, "result")


def _register_late(run: WorkflowRun, name: str, call: CallLike) -> None:
    """Register a job in a run that may not begin another step."""
    if name in run.steps:
        return
    job = _job_of(run, call)
    number = max((step.number for step in list(run.steps.values())), default=0) + 1

    def register() -> None:
        written = store.write(run.delivery, name, kind=KIND, number=number, value=_shown(job))
        if written is not None and written.step is not None:
            compensations.add(run.delivery.id, name, job)

    atomically(register)
