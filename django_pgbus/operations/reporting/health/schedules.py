"""The problems of schedules that are late or failing."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from django.utils.translation import gettext, ngettext

from django_pgbus.operations.reporting import formatting
from django_pgbus.operations.reporting.health.problem import Problem
from django_pgbus.operations.reporting.health.wording import MAX_LISTED_NAMES, list_names
from django_pgbus.schedules import stats as schedule_stats


@dataclass(frozen=True, slots=True)
class TroubledSchedules:
    """The schedules that are in one bad state."""

    state: str  # "failing" or "late"
    number: int
    first_names: Sequence[str]


def troubled_schedules() -> list[TroubledSchedules]:
    """Return the failing schedules and then the late ones. A state that no schedule has is left out."""
    by_state = schedule_stats.troubled(MAX_LISTED_NAMES)
    return [TroubledSchedules(state, number, names) for state, (number, names) in sorted(by_state.items())]


def problems(troubled: Sequence[TroubledSchedules]) -> Iterator[Problem]:
    """Yield one problem for each bad state, which links to the list of its schedules."""
    for schedules in troubled:
        if schedules.state == "late":
            cause = ngettext("%(number)s schedule is late.", "%(number)s schedules are late.", schedules.number)
            action = gettext("Start a worker whose code declares the schedule.")
        else:
            cause = ngettext("%(number)s schedule is failing.", "%(number)s schedules are failing.", schedules.number)
            action = gettext("Fix the error that the Schedules page shows.")
        yield Problem(
            code=f"{schedules.state}_schedules",
            subject=list_names(schedules.first_names, total=schedules.number),
            cause=cause % {"number": formatting.number(schedules.number)},
            action=action,
            page="schedule",
            query=f"?state={schedules.state}",
        )
