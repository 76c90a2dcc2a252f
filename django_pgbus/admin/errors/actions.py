"""
The routes that retry or cancel all jobs of an error group, or retry all failed jobs of a task.

They turn the Errors page's query string into a job search, for the view in `jobs/selection.py`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final
from urllib.parse import urlencode

from django.core.exceptions import BadRequest, PermissionDenied
from django.http import HttpRequest, HttpResponse, QueryDict
from django.utils.translation import gettext

from django_pgbus.actions.jobs import CANCEL, RETRY, RETRY_OR_RUN, RUN_NOW, JobAction
from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import SinglePageAdmin, with_statement_timeout
from django_pgbus.admin.common.params import clean_parameter
from django_pgbus.admin.entries import ErrorsEntry
from django_pgbus.admin.jobs.actions import MATCHING_LABELS
from django_pgbus.admin.jobs.search_form import FILTER_LABELS, JobSearch
from django_pgbus.admin.jobs.selection import act, permitted_states
from django_pgbus.queues.models import DeadLetter, Delayed
from django_pgbus.reporting import errors
from django_pgbus.reporting.errors import GroupState
from django_pgbus.reporting.formatting import path_html
from django_pgbus.reporting.job_status import Text
from django_pgbus.reporting.search import JobFilter, parse_time

FILTERS: Final = ("task", "queue", "exception", "since", "until")
JOB_LIST_FILTERS: Final = [name for name in FILTER_LABELS if name not in FILTERS]  # Only the Jobs page has these.
MAX_FILTER_LENGTH: Final = 1_000

MODELS: Final = ErrorsEntry.tables
ACTIONS: Final[dict[tuple[GroupState, str], JobAction]] = {
    ("dead", "retry"): RETRY,
    ("dead", "discard"): CANCEL,
    ("retrying", "retry"): RUN_NOW,
    ("retrying", "discard"): CANCEL,
}
FAILURES: Final = ",".join([*DeadLetter.Reason.values, Delayed.Reason.RETRY])  # Other delayed jobs have not failed.


class GroupActionAdmin(SinglePageAdmin):
    """A single page with a confirmation view for each action. The query string identifies the group."""

    def may(self, request: HttpRequest, state: GroupState, name: str) -> bool:
        """Return whether the user may run the action on jobs in this state."""
        return errors.JOB_STATES[state] in permitted_states(self, request, ACTIONS[state, name])

    @with_statement_timeout
    def named_action_view(self, request: HttpRequest, name: str) -> HttpResponse:
        """Show or carry out the action of this name."""
        if not any(self.may(request, state, name) for state in MODELS):
            raise PermissionDenied
        group, chosen = clean_parameter(request.GET, "group"), chosen_filters(request.GET)
        try:
            job_filter(chosen)
            of_task = [state for state in MODELS if state in request.GET.get("all", "").split(",")]
            states = of_task if name == "retry" and "task" in chosen and not group else []
            states = states or [errors.state_of(group)]
        except ValueError as error:
            raise BadRequest(str(error)) from None
        if unsupported := unsupported_filters(request.GET):
            raise BadRequest(f"This action cannot filter by {', '.join(unsupported)}. Use the Jobs page instead.")
        if not all(self.may(request, state, name) for state in states):
            raise PermissionDenied
        values = {
            **chosen,
            # The group's id implies its task. Naming the task spares PostgreSQL the tracebacks of all other tasks.
            "task": clean_parameter(request.GET, "of") or chosen.get("task", ""),
            "state": ",".join(errors.JOB_STATES[state] for state in states),
            **({"error_group": group} if group else {"reason": FAILURES}),
        }
        search = JobSearch({name: value for name, value in values.items() if value})
        back = f"{self.url('changelist')}?{urlencode(chosen)}".removesuffix("?")
        return act(self, request, RETRY_OR_RUN if len(states) > 1 else ACTIONS[states[0], name], search, back)


def label_for_all(states: Sequence[GroupState]) -> Text:
    """Return the name of the action that retries all of a task's failed jobs in these states."""
    if len(states) > 1:
        return gettext("Retry and run all now")
    return MATCHING_LABELS[ACTIONS[states[0], "retry"]]


def described(group: errors.ErrorGroup) -> dict[str, Any]:
    """Return the texts that the list and the confirmation page show for a group."""
    return {
        "id": group.id,
        "dead": group.state == "dead",
        "task": path_html(group.task),
        "exception": formatting.printable(group.exception),
        "name": formatting.printable(group.exception.rpartition(".")[2]) or gettext("No error recorded"),
        "location": formatting.printable(group.location),
        "message": formatting.printable(group.message),
        "count": formatting.number(group.count),
        "first": formatting.timestamp(group.first),
        "last": formatting.timestamp(group.last),
    }


def chosen_filters(query: QueryDict) -> dict[str, str]:
    """Return the filters that have a value, as the user typed them."""
    return {name: value for name in FILTERS if (value := clean_parameter(query, name, MAX_FILTER_LENGTH))}


def unsupported_filters(query: QueryDict) -> dict[str, str]:
    """Return the filters of the Jobs page that this page cannot apply. Ignoring one would widen an action."""
    return {name: value for name in JOB_LIST_FILTERS if (value := clean_parameter(query, name, MAX_FILTER_LENGTH))}


def job_filter(chosen: Mapping[str, str], *, states: tuple[str, ...] = (), group: str = "") -> JobFilter:
    """Return the filter for these values. Raise ValueError with a message for the user if one is invalid."""
    try:
        since, until = (parse_time(chosen[name]) if name in chosen else None for name in ("since", "until"))
    except ValueError:
        raise ValueError(gettext("Enter a time such as 30m, 1h, 7d or 2025-01-31 14:00.")) from None
    if since and until and since > until:
        raise ValueError(gettext("The start of the time range must not be after its end."))
    exact: dict[str, Any] = {name: chosen.get(name, "") for name in ("task", "queue", "exception")}
    return JobFilter(states=states, since=since, until=until, error_group=group, **exact)
