"""The check of `pgbus_doctor` that schedules fire on time."""

from __future__ import annotations

from datetime import timedelta
from typing import Final

from django_pgbus.runtime.plugins.findings import Finding, Findings, Grade
from django_pgbus.schedules import clock, registry, stats, store
from django_pgbus.schedules.declarations import stored_name
from django_pgbus.tasks.lookup import find_task

SUBJECT: Final = "schedules"
MAX_LATENESS: Final = timedelta(seconds=60)
MAX_FINDINGS: Final = 20  # The most schedules reported for each kind of problem.


def check() -> Findings:
    """Check for schedules that are late or ahead, fail, name a missing task, are not stored yet or were removed."""
    counts = stats.counts()
    problems = [*_broken_modules(), *_not_stored(), *_late(), *_ahead(), *_failing(), *_missing_tasks()]
    yield from problems
    if counts["failing"].number > MAX_FINDINGS:  # Not all of them were listed above.
        text = f"{counts['failing']} schedules are failing in total"
        grade = Grade.FAIL if any(finding.grade is Grade.FAIL for finding in problems) else Grade.WARN
        yield Finding(grade, SUBJECT, text, "The Schedules page of the admin lists them.")
    if not problems:
        yield Finding(Grade.OK, SUBJECT, f"{counts['active']} active, {counts['paused']} paused, none late")
    if removed_schedules := stats.newest(state="removed", limit=1):
        name = removed_schedules[0].definition.name
        yield Finding(
            Grade.OK,
            SUBJECT,
            f"{counts['removed']} removed from the code of all running workers, such as {name!r}",
            "If that is not intended, start a worker whose code declares them.",
            name,
        )


def _broken_modules() -> Findings:
    for module, error in registry.autodiscover(send_signal=False).items():
        yield Finding(
            Grade.WARN,
            SUBJECT,
            f"{module} cannot be imported, so workers miss any schedule in it: {_summary(error)}",
            "Fix the module. Ignore this if it belongs to a third-party app and does not use @recurring.",
            module,
        )


def _not_stored() -> Findings:
    """Report schedules that are declared in code but have no database row, which the lateness check cannot see."""
    names = [stored_name(name) for name in list(registry.registry.declarations)]
    if not names:
        return
    if missing_names := sorted(set(names) - store.find(names).keys()):
        yield Finding(
            Grade.WARN,
            SUBJECT,
            f"no worker has stored {len(missing_names)} of the schedules in this code, such as {missing_names[0]!r}",
            "Start or restart `manage.py runworker` with this code. Workers import each app's tasks and schedules modules.",
            missing_names[0],
        )


def _late() -> Findings:
    if late := stats.late(MAX_LATENESS, include_failing=False):
        yield Finding(
            Grade.FAIL,
            SUBJECT,
            f"{late.number:,} overdue; the next slot of {late.name!r} passed {late.seconds:,.0f} s ago",
            "Start `manage.py runworker` with the code that declares the schedule. If a worker is running, end the open "
            "transaction that changed the schedule or that holds its job's key.",
            late.name,
        )


def _ahead() -> Findings:
    if groups := clock.find_ahead():
        count = sum(len(group.ids) for group in groups)
        example = groups[0]
        yield Finding(
            Grade.WARN,
            SUBJECT,
            f"{count:,} will pass over their next slot; {example.name!r} is not due until "
            f"{example.due_at:%Y-%m-%d %H:%M:%S} UTC",
            "Check the clock of the database server. If it was ahead and is right now, a running worker moves each schedule "
            "back within a minute. Slots that have already run do not run again.",
            example.name,
        )


def _failing() -> Findings:
    # The stored error is not printed: it may quote arguments, and this output often ends up in deployment logs.
    for schedule in stats.newest(state="failing", limit=MAX_FINDINGS):
        definition = schedule.definition
        if not schedule.error:
            # The schedule fires, but its jobs are failing. That must not block the deployment of their fix.
            text = f"the jobs of {definition.name!r} are failing"
            yield Finding(Grade.WARN, SUBJECT, text, "Run `manage.py pgbus errors` to see why.", definition.name)
            continue
        yield Finding(
            Grade.FAIL,
            SUBJECT,
            f"{definition.name!r} failed to enqueue {definition.target.path}",
            "Fix the error shown on the Schedules page of the admin and in the worker log. Workers retry automatically.",
            definition.name,
        )


def _missing_tasks() -> Findings:
    finding_count = 0
    for scheduled_task in stats.run_time_tasks():
        try:
            find_task(scheduled_task.task)
        except (Exception, SystemExit) as error:  # Importing runs the project's code, which may raise anything.
            yield Finding(
                Grade.FAIL,
                SUBJECT,
                f"{scheduled_task.task} cannot be imported, but has {scheduled_task.number:,} schedule(s), such as "
                f"{scheduled_task.name!r}: {_summary(error)}",
                "Deploy the code that has the task, call schedule() with its new path, or call unschedule().",
                scheduled_task.task,
            )
            finding_count += 1
            if finding_count == MAX_FINDINGS:
                return


def _summary(error: BaseException) -> str:
    first_line = str(error).strip().partition("\n")[0]
    return f"{type(error).__name__}: {first_line}"
