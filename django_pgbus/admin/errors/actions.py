"""
The routes that retry or cancel all jobs of an error group, or retry all failed jobs of a task.

They turn the Errors page's query string into a job search, for the view in `jobs/selection.py`. The two routes are named
"retry" and "discard" (the Cancel button).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final
from urllib.parse import urlencode

from django.core.exceptions import BadRequest, PermissionDenied
from django.http import HttpRequest, HttpResponse, QueryDict
from django.utils.translation import gettext

from django_pgbus.admin.common.base import SinglePageAdmin, with_statement_timeout
from django_pgbus.admin.common.params import clean_parameter
from django_pgbus.admin.entries import ErrorsEntry
from django_pgbus.admin.errors.filters import job_filter, read_filters, unsupported_filters
from django_pgbus.admin.jobs.actions import ALL_MATCHES_LABELS
from django_pgbus.admin.jobs.search import JobSearch
from django_pgbus.admin.jobs.selection import confirm_or_carry_out, permitted_states
from django_pgbus.operations.actions.jobs import CANCEL, RETRY, RETRY_OR_RUN, RUN_NOW, JobAction
from django_pgbus.operations.reporting import errors
from django_pgbus.operations.reporting.errors import GroupState
from django_pgbus.operations.reporting.job_status import Text
from django_pgbus.storage.queues.models import DeadLetter, Delayed

GROUP_STATES: Final = tuple(ErrorsEntry.tables)
ACTION_BY_STATE_AND_ROUTE: Final[dict[tuple[GroupState, str], JobAction]] = {
    ("dead", "retry"): RETRY,
    ("dead", "discard"): CANCEL,
    ("retrying", "retry"): RUN_NOW,
    ("retrying", "discard"): CANCEL,
}
FAILURE_REASONS: Final = ",".join([*DeadLetter.Reason.values, Delayed.Reason.RETRY])


class GroupActionAdmin(SinglePageAdmin):
    """A single page with a confirmation view for each action. The query string identifies the group."""

    def may(self, request: HttpRequest, state: GroupState, name: str) -> bool:
        """Return whether the user may run the action on jobs in this state."""
        return errors.JOB_STATES[state] in permitted_states(self, request, ACTION_BY_STATE_AND_ROUTE[state, name])

    @with_statement_timeout
    def named_action_view(self, request: HttpRequest, name: str) -> HttpResponse:
        """
        Show or carry out the action of this name.

        Besides the page's filters, the query string has one of:

            group=ID&of=TASK              the jobs of one error group
            task=TASK&all=dead,retrying   all failed jobs of a task in these states (only for "retry")
        """
        if not any(self.may(request, state, name) for state in GROUP_STATES):
            raise PermissionDenied

        group_id = clean_parameter(request.GET, "group")
        filters = read_filters(request.GET)
        try:
            job_filter(filters)  # Only to validate the filters.
            states = _selected_states(request.GET, name, group_id, filters)
        except ValueError as error:
            raise BadRequest(str(error)) from None
        if unsupported := unsupported_filters(request.GET):
            raise BadRequest(f"This action cannot filter by {', '.join(unsupported)}. Use the Jobs page instead.")
        if not all(self.may(request, state, name) for state in states):
            raise PermissionDenied

        # With both states, one action retries the dead letters and runs the delayed retries now.
        action = RETRY_OR_RUN if len(states) > 1 else ACTION_BY_STATE_AND_ROUTE[states[0], name]
        search = _job_search(request.GET, group_id, filters, states)
        back = f"{self.url('changelist')}?{urlencode(filters)}".removesuffix("?")
        return confirm_or_carry_out(self, request, action, search, back)


def _selected_states(query: QueryDict, name: str, group_id: str, filters: Mapping[str, str]) -> list[GroupState]:
    """Return the states of the jobs to act on. Raise ValueError if the query names neither a group nor a task to retry."""
    if name == "retry" and "task" in filters and not group_id:
        requested_states = query.get("all", "").split(",")
        if states := [state for state in GROUP_STATES if state in requested_states]:
            return states
    return [errors.state_of(group_id)]  # A group's id begins with its state. An empty or malformed id raises.


def _job_search(query: QueryDict, group_id: str, filters: Mapping[str, str], states: Sequence[GroupState]) -> JobSearch:
    """Return the search for the jobs of one group or, without `group_id`, for all failed jobs that match the filters."""
    values = {
        **filters,
        # The group's id implies its task. Naming the task spares PostgreSQL the tracebacks of all other tasks.
        "task": clean_parameter(query, "of") or filters.get("task", ""),
        "state": ",".join(errors.JOB_STATES[state] for state in states),
    }
    if group_id:
        values["error_group"] = group_id
    else:
        values["reason"] = FAILURE_REASONS  # Leave out the delayed jobs that have not failed.
    return JobSearch({name: value for name, value in values.items() if value})


def label_for_all(states: Sequence[GroupState]) -> Text:
    """Return the name of the action that retries all of a task's failed jobs in these states."""
    if len(states) > 1:
        return gettext("Retry and run all now")
    return ALL_MATCHES_LABELS[ACTION_BY_STATE_AND_ROUTE[states[0], "retry"]]
