"""
Load the project's code in a process that runs jobs, and tell the features which stage that process has reached.

A worker process enters "loading" before it imports the apps' modules, then "starting", "running", "stopping" and "stopped".
It skips "stopping" if it is recycled. A child of the process pool inherits "starting", and enters "child_started" and
"child_stopped". A process that abandons jobs or is killed never enters its last stage.

Three more stages are entered only once per `runworker`, however many processes it has: `READY` follows "running", `STOPPING`
follows "stopping", and `STOPPED` follows "stopped". The first process to take the stage's ticket enters it (`tickets.py`).
That is a worker process if possible, because it has what "starting" has set up. The supervisor enters those that are left
at the end.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import replace
from typing import ClassVar, Final

from django_pgbus import features
from django_pgbus.runtime.log import logger
from django_pgbus.schedules import registry as schedules
from django_pgbus.streams.consumers import consumers
from django_pgbus.tasks.checks import check_imported
from django_pgbus.tasks.lookup import MODULES, autodiscover, become_worker
from django_pgbus.worker import tickets
from django_pgbus.worker.config import ProcessPlan, WorkerPlan

READY: Final = "worker_ready"
STOPPING: Final = "worker_stopping"
STOPPED: Final = "worker_stopped"
# For a stage of each process: the stage that follows it once per `runworker`.
ONCE_AFTER: Final = {"running": READY, "stopping": STOPPING, "stopped": STOPPED}


class Current:
    """What the features may need to know about this process."""

    # The process's configuration. It is None unless the project was loaded for a worker.
    plan: ProcessPlan | None = None
    # In a child of the process pool: its number in that pool, from 0. A replacement gets the number of its predecessor.
    child_index = 0
    # The Celery integration waits for this exit, because a project may choose a GPU or a port by `child_index`.
    exiting_predecessor_pid: int | None = None
    # The errors from importing the apps' `tasks` and `schedules` modules, by module name.
    import_errors: ClassVar[dict[str, Exception]] = {}
    # Maps each consumer group that this process should run, but has not imported, to the module that declares it.
    missing_groups: ClassVar[dict[str, str]] = {}
    entered: ClassVar[set[str]] = set()


def load_project(name: str, plan: ProcessPlan | None = None) -> None:
    """Import the project's tasks, handlers and schedules, and enter "starting". `name` is that of the worker process."""
    _start_loading(name, plan)
    autodiscover()

    # This imports the apps' `tasks` modules too. If one fails, the process goes on with an incomplete list of schedules.
    # `failed_modules` then keeps the maintenance from marking that app's schedules as removed.
    Current.import_errors = schedules.autodiscover()
    schedules.registry.failed_modules = list(Current.import_errors)
    schedules.registry.in_use_by_worker = True  # A schedule that is declared after this is reported as undiscovered.

    enter("starting", name)
    # This comes last, because a feature may import more of the project while it enters "starting".
    Current.missing_groups = _missing_groups(plan) if plan is not None else {}


def preload_project(name: str, plan: ProcessPlan) -> None:
    """In the supervisor, import what `load_project()` will, so that the forked worker processes share those modules."""
    with contextlib.suppress(Exception, SystemExit):  # Each worker process repeats a failed import, and reports it.
        _start_loading(name, plan)
        autodiscover((*MODULES, *schedules.MODULES), send_signal=False)
    Current.plan = None  # This process runs no jobs. Each worker process sets its own plan.


def _start_loading(name: str, plan: ProcessPlan | None) -> None:
    Current.plan = plan
    become_worker()

    # Jobs would import these modules of the features on first use. By then, a deployment may have replaced the files.
    for module_name in ("hooks", "running"):
        features.modules(module_name)

    enter("loading", name)


def enter(stage: str, name: str) -> None:
    """Tell the features that the worker process called `name` has reached `stage`. Call this in the main thread."""
    Current.entered.add(stage)
    if stage == READY:  # Only one process enters it, so each warning is logged once.
        _log_check_warnings()
        _log_missing_groups()

    for on_stage in features.attributes("process", "on_stage"):
        on_stage(stage, name)

    stage_of_runworker = ONCE_AFTER.get(stage)
    if stage_of_runworker is not None and _take_ticket_for(stage_of_runworker):
        enter(stage_of_runworker, name)


def _log_check_warnings() -> None:
    """Log the messages of `check_imported()` in a worker, whose system checks ran before it imported the tasks."""
    for message in check_imported():
        if not message.is_silenced():
            logger.log(message.level, "%s %s (%s)", message.msg, message.hint, message.id)


def _modules_of_imported_groups() -> dict[str, str]:
    return {consumer.name: consumer.func.__module__ for consumer in list(consumers.values())}


def _missing_groups(plan: ProcessPlan) -> dict[str, str]:
    """
    Return the module of each consumer group that this process should run, but has not imported.

    Say a group is declared in a module that only a view imports. The supervisor knows it (`plan.known_groups`), because
    its system checks import the views. A worker process does not import them, and so cannot run the group.
    """
    imported_groups = _modules_of_imported_groups()
    return {
        group: module for group, module in plan.known_groups if plan.follows(group) and group not in imported_groups
    }


def _log_missing_groups() -> None:
    for group, module in sorted(Current.missing_groups.items()):
        logger.warning(
            "Consumer group %(group)s does not run, because workers do not import %(module)s at their start. Add "
            "`import %(module)s` to the streams.py or handlers.py of an installed app.",
            {"group": group, "module": module},
        )


def is_first_process() -> bool:
    """Return whether this process has loaded the project and was the first of its `runworker` to enter "running"."""
    return Current.plan is not None and READY in Current.entered


def _take_ticket_for(stage: str) -> bool:
    """Return whether this process is the one that enters `stage`, which is entered once per `runworker`."""
    # `STOPPED` must wait for the last process. One that has not entered `READY` has replaced another process, and one
    # that has not entered `STOPPING` is being replaced. In both cases the other process may still be running jobs, so
    # leave `STOPPED` to the supervisor.
    if stage == STOPPED and not {READY, STOPPING} <= Current.entered:
        return False
    return tickets.take(Current.plan, stage)


@contextlib.contextmanager
def once_per_worker(plan: WorkerPlan) -> Iterator[WorkerPlan]:
    """
    In the supervisor, issue the tickets for what must happen once, and afterwards enter the stages that are left.

    Yield the plan with those tickets, and with the consumer groups that the supervisor has imported. Besides the stages
    in `ONCE_AFTER`, two warnings about forking the process pool have tickets.
    """
    features.modules("process")  # Import the modules with `on_stage()` now. A deployment may replace their files.

    with contextlib.ExitStack() as stack:
        names = (*ONCE_AFTER.values(), tickets.CONNECTION_WARNINGS, tickets.THREAD_WARNINGS)
        all_tickets = {name: stack.enter_context(tickets.issue()) for name in names}

        # With several worker processes, only the supervisor knows when the last one has stopped, so it keeps that ticket.
        shared_tickets = dict(all_tickets)
        if plan.processes != 1:
            del shared_tickets[STOPPED]

        known_groups = tuple(_modules_of_imported_groups().items())
        yield replace(plan, process=replace(plan.process, tickets=shared_tickets, known_groups=known_groups))

        # The worker processes have exited. A ticket that is still unused means that none of them has entered its stage.
        unentered_stages = [stage for stage in ONCE_AFTER.values() if tickets.use(all_tickets[stage])]

    if READY in unentered_stages:  # No process has ever got as far as "running", so there is no stop to announce.
        return
    for stage in unentered_stages:
        enter(stage, plan.name)
