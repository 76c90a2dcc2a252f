"""
Choose the outcome of a job whose code this worker lacks.

During a deployment, a worker can claim a job whose task only another release has. It then parks the job for a worker of
that release, instead of failing it. See `storage/jobs/missing_code.py` for the wait itself.
"""

from __future__ import annotations

import time
import traceback
from typing import Final

from django_pgbus.runtime.execution import outcomes
from django_pgbus.runtime.execution.runnable import Invocation, kind_of, need_of, takes_middleware
from django_pgbus.storage.jobs.outcomes import DeadLettered, Rescheduled
from django_pgbus.storage.queues.message import Delivery
from django_pgbus.storage.releases import known, task_modules
from django_pgbus.storage.releases.needs import MIDDLEWARE_KIND, Need, describe_import_error
from django_pgbus.tasks import middleware

# The shortest time before the import of a module that has raised is tried again.
FIRST_IMPORT_RETRY_SECONDS: Final = 60.0
# The shortest delay of a job whose wait is about to end.
MIN_DELAY_SECONDS: Final = 1.0


def need_after_load_error(error: BaseException, delivery: Delivery) -> Need:
    """
    Return what a job needs whose function could not be loaded, because that raised `error`.

    With `only_if_declared`, the job waits only for a release that is known to have the function. Without it, the job also
    waits for one that no worker has run yet.
    """
    # The module exists, but its code has raised or does not compile. That is a fault, not missing code. Python names the
    # frame of a module's top-level code "<module>".
    frame_names = (frame.f_code.co_name for frame, _ in traceback.walk_tb(error.__traceback__))
    if "<module>" in frame_names or isinstance(error, SyntaxError):
        return need_of(delivery)._replace(only_if_declared=True, import_error=describe_import_error(error))

    # Only an ImportError says that the module or the function is absent, and so may come with a newer release.
    return need_of(delivery)._replace(only_if_declared=not isinstance(error, ImportError))


def missing_middleware(delivery: Delivery) -> list[Need]:
    """
    Return what a job needs whose context is for middleware that this process lacks.

    The job waits only for a release that is known to have it. Otherwise it was removed, and the job runs without it.
    """
    context = middleware.contexts_to_restore(delivery.payload)
    if not context or not takes_middleware(delivery.task, kind_of(delivery.topic)):
        return []
    installed = middleware.installed()
    return [Need(MIDDLEWARE_KIND, name, only_if_declared=True) for name in context if name not in installed]


def outcome_if_job_waits(sender: type, invocation: Invocation, need: Need) -> Rescheduled | DeadLettered | None:
    """Return the outcome that parks the job, or that ends it if it has expired. Return None if it must not wait."""
    delivery = invocation.delivery

    # If a module that held tasks has raised on import, a later deployment may repair it. Setting `broken_module` makes the
    # job wait for that. Only a worker records its release and lets jobs wait, so other processes skip the look-up.
    if need.import_error and known.has_own_release():
        need = need._replace(broken_module=_module_that_held_tasks(delivery, need))

    # No release can be expected to have the code, or the job has already waited as long as it may.
    if not need.is_awaited(delivery.enqueued_at):
        return None

    seconds_to_expiry = outcomes.seconds_left(invocation)
    if seconds_to_expiry is not None and seconds_to_expiry <= 0:
        return outcomes.expire(sender, invocation)

    delay = _seconds_until_next_check(delivery, need)
    if seconds_to_expiry is not None:
        delay = min(delay, seconds_to_expiry)

    # A snooze keeps the job's attempt, and `need` makes the completer park the job.
    return Rescheduled(
        delivery=delivery, delay=delay, cause="snooze", error=None, ran_for=0.0, ended=time.monotonic(), need=need
    )


def _module_that_held_tasks(delivery: Delivery, need: Need) -> str:
    """Return the module of the job's function if it is known to have held tasks, and otherwise an empty string."""
    listed_module = task_modules.module_of(delivery.task)
    if listed_module:
        return listed_module

    # No release lists a module that is imported on first use. But if the job is a task's, its path names a module that had
    # that task when the job was enqueued.
    if need.kind == "task":
        module, _, _function = delivery.task.rpartition(".")
        return module
    return ""


def _seconds_until_next_check(delivery: Delivery, need: Need) -> float:
    """Return how long the job stays parked at most, before a worker checks again whether it should wait."""
    # Like `enqueued_at`, this comes from the database's clock.
    now = delivery.claimed_at / outcomes.MICROSECONDS_PER_SECOND

    # The job may be waiting for a release whose workers have stopped. They count as only restarting for `GRACE`, so the
    # job is checked at least that often.
    delay = known.GRACE.total_seconds()

    # The cause of an import error may pass, so the import is tried again whenever the job's age has doubled.
    if need.broken_module:
        age = now - delivery.enqueued_at.timestamp()
        delay = min(delay, max(FIRST_IMPORT_RETRY_SECONDS, age))

    # Unless a running release has the code, the wait has an end, at which the job must be looked at again.
    end_of_wait = need.awaited_until(delivery.enqueued_at)
    if end_of_wait is not None:
        delay = min(delay, max(MIN_DELAY_SECONDS, end_of_wait.timestamp() - now))
    return delay
