"""Choose the outcome of a job whose code this worker lacks. See `jobs/missing_code.py` for the wait itself."""

from __future__ import annotations

import time
import traceback
from typing import Final

from django_pgbus.execution import outcomes
from django_pgbus.execution.runnable import Call, need_of
from django_pgbus.jobs.outcomes import DeadLettered, Rescheduled
from django_pgbus.queues.message import Delivery
from django_pgbus.releases import known, task_modules
from django_pgbus.releases.needs import Need, describe_import_error

FIRST_IMPORT_RETRY_SECONDS: Final = 60.0


def need_after(error: BaseException, delivery: Delivery) -> Need:
    """Return what a job needs whose function could not be loaded. A module that raises is a fault, not missing code."""
    has_run_module = any(frame.f_code.co_name == "<module>" for frame, _ in traceback.walk_tb(error.__traceback__))
    if has_run_module or isinstance(error, SyntaxError):
        return need_of(delivery)._replace(only_if_declared=True, import_error=describe_import_error(error))
    return need_of(delivery)._replace(only_if_declared=not isinstance(error, ImportError))


def outcome_if_awaited(sender: type, call: Call, need: Need) -> Rescheduled | DeadLettered | None:
    """Return the outcome that parks the job, or that ends it if it has expired. Return None if it must not wait."""
    delivery = call.delivery
    if need.import_error and known.has_own_release():
        # No release lists a module that is imported on first use, but the job shows that it held a task.
        unlisted = delivery.task.rpartition(".")[0] if need.kind == "task" else ""
        need = need._replace(broken_module=task_modules.module_of(delivery.task) or unlisted)
    if not need.is_awaited(delivery.enqueued_at):
        return None
    left = outcomes.seconds_left(call)
    if left is not None and left <= 0:
        return outcomes.expire(sender, call)
    delay = known.GRACE.total_seconds()
    if need.broken_module:  # The cause may pass, so the import is tried again whenever the job's age has doubled.
        age = delivery.claimed_at / 1e6 - delivery.enqueued_at.timestamp()
        delay = min(delay, max(FIRST_IMPORT_RETRY_SECONDS, age))
    if until := need.awaited_until(delivery.enqueued_at):
        delay = min(delay, max(1.0, until.timestamp() - delivery.claimed_at / 1e6))
    return Rescheduled(
        delivery=delivery,
        delay=min(delay, left or delay),
        reason="snoozed",
        error=None,
        ran_for=0.0,
        ended=time.monotonic(),
        need=need,
    )
