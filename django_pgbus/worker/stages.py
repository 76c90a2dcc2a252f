"""
Load the project's code in a process that runs jobs, and tell the features which stage that process has reached.

A worker process enters "loading" before it imports the apps' modules, then "starting", "running", "stopping" and "stopped".
It skips "stopping" if it is being replaced. A child of the process pool inherits "starting", and enters "child_started" and
"child_stopped". A process that abandons jobs or is killed never enters its last stage.

The stages in `ONCE` are entered once per `runworker`. A worker process enters them if it can, because it has what "starting"
has set up. The supervisor enters those that are left at the end.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import replace
from typing import ClassVar, Final

from django_pgbus import features
from django_pgbus.events import handlers
from django_pgbus.log import logger
from django_pgbus.schedules import registry as schedules
from django_pgbus.streams.consumers import consumers
from django_pgbus.tasks.checks import check_imported
from django_pgbus.tasks.lookup import MODULES, autodiscover, become_worker
from django_pgbus.worker import tickets
from django_pgbus.worker.config import ProcessPlan, WorkerPlan

READY, STOPPING, STOPPED = "worker_ready", "worker_stopping", "worker_stopped"
ONCE: Final = {"running": READY, "stopping": STOPPING, "stopped": STOPPED}  # by the stage of a process that they follow


class Current:
    """What the features may need to know about this process."""

    plan: ProcessPlan | None = None
    child_index = 0  # a child's place in its pool, from 0. A replacement takes that of its predecessor.
    predecessor: int | None = None  # the pid of that child, if it may still be exiting
    import_errors: ClassVar[dict[str, Exception]] = {}  # of the apps' `tasks` and `schedules`, by module
    missing_groups: ClassVar[dict[str, str]] = {}  # the module of each group that it should run, but has not imported
    entered: ClassVar[set[str]] = set()


def load_project(name: str, plan: ProcessPlan | None = None) -> None:
    """Import the project's tasks, handlers and schedules, and enter "starting". `name` is that of the worker process."""
    _start_loading(name, plan)
    handlers.autodiscover()
    Current.import_errors = schedules.autodiscover()
    schedules.registry.failed_modules = list(Current.import_errors)
    schedules.registry.in_use_by_worker = True
    enter("starting", name)
    Current.missing_groups = _missing_groups(plan) if plan else {}


def preload_project(name: str, plan: ProcessPlan) -> None:
    """In the supervisor, import what `load_project()` will. Each worker process repeats and reports a failed import."""
    with contextlib.suppress(Exception, SystemExit):
        _start_loading(name, plan)
        autodiscover((*MODULES, *schedules.MODULES), send_signal=False)
    Current.plan = None


def _start_loading(name: str, plan: ProcessPlan | None) -> None:
    Current.plan = plan
    become_worker()
    for module in ("hooks", "running"):  # Import them now, because a deployment may replace the files.
        features.modules(module)
    enter("loading", name)


def enter(stage: str, name: str) -> None:
    """Call the features' `process.on_stage`, in the main thread."""
    Current.entered.add(stage)
    if stage == READY:
        _log_check_warnings()
        _log_missing_groups()
    for on_stage in features.attributes("process", "on_stage"):
        on_stage(stage, name)
    if (once := ONCE.get(stage)) and _may_enter(once):
        enter(once, name)


def _log_check_warnings() -> None:
    """Log the warnings of `check_imported()` in a worker, whose system checks ran before it imported the tasks."""
    for message in check_imported():
        if not message.is_silenced():
            logger.warning("%s %s (%s)", message.msg, message.hint, message.id)


def _imported_groups() -> dict[str, str]:
    """Return the module of each consumer group that this process has imported."""
    return {one.name: one.func.__module__ for one in list(consumers.values())}


def _missing_groups(plan: ProcessPlan) -> dict[str, str]:
    """Return the groups to run that only the supervisor has, because its system checks have imported the views."""
    imported = _imported_groups()
    return {group: module for group, module in plan.known_groups if plan.follows(group) and group not in imported}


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


def _may_enter(stage: str) -> bool:
    if stage == STOPPED and not {READY, STOPPING} <= Current.entered:  # Another process may still be running jobs.
        return False
    return tickets.take(Current.plan, stage)


@contextlib.contextmanager
def once_per_worker(plan: WorkerPlan) -> Iterator[WorkerPlan]:
    """Yield the plan with a ticket for each stage in `ONCE` and for the warnings about forks, and with `known_groups`."""
    features.modules("process")
    with contextlib.ExitStack() as stack:
        names = (*ONCE.values(), tickets.CONNECTION_WARNINGS, tickets.THREAD_WARNINGS)
        issued = {name: stack.enter_context(tickets.issue()) for name in names}
        given = {name: ticket for name, ticket in issued.items() if name != STOPPED or plan.processes == 1}
        yield replace(
            plan, process=replace(plan.process, tickets=given, known_groups=tuple(_imported_groups().items()))
        )
        left = [stage for stage in ONCE.values() if tickets.use(issued[stage])]
    for stage in () if READY in left else left:
        enter(stage, plan.name)
