"""
Redrive, run or discard all jobs of an error group, or redrive and run all failed jobs of a task.

These are the actions of the dead letter and delayed job lists, with their permissions and log entries. They cover the
jobs that had failed when the confirmation page was rendered. A group that is too large for one request continues on
the progress page.
"""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from typing import Any, Final
from urllib.parse import urlencode

from django.contrib import messages
from django.core.exceptions import BadRequest, PermissionDenied
from django.db.models import Model
from django.http import HttpRequest, HttpResponse, HttpResponseNotAllowed, HttpResponseRedirect, QueryDict
from django.urls import URLPattern
from django.utils.translation import gettext

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.actions import (
    MAX_LISTED_JOBS,
    SEEN_AT_FIELD,
    JobAction,
    JobActionAdmin,
    OutcomeCounts,
    count_changed,
    criteria,
    jobs_page,
    selected_jobs,
)
from django_pgbus.admin.common.base import SinglePageAdmin, with_statement_timeout
from django_pgbus.admin.common.params import clean_parameter, parse_timestamp
from django_pgbus.admin.common.progress import ActionProgress
from django_pgbus.admin.jobs import actions as job_actions
from django_pgbus.admin.jobs import dead_letters
from django_pgbus.admin.jobs.selection import MATCHING_LABELS
from django_pgbus.jobs import stats as job_stats
from django_pgbus.queues import stats
from django_pgbus.queues.models import DeadLetter, Delayed
from django_pgbus.reporting import errors
from django_pgbus.reporting.errors import GroupState
from django_pgbus.reporting.filters import aware
from django_pgbus.reporting.formatting import path_html
from django_pgbus.reporting.job_status import Text
from django_pgbus.reporting.search import JobFilter, parse_time

COUNT_SECONDS: Final = 0.7  # How long the confirmation page counts the group's jobs.
PART_SECONDS: Final = 2.0  # How long one request looks for jobs to change.
PART_JOBS: Final = 4_000  # A request stops looking for more jobs once it has this many.
FILTERS: Final = ("task", "queue", "exception", "since", "until")
JOB_LIST_FILTERS: Final = ("q", "state", "worker", "error_group")  # Only the Jobs page has these.
MAX_FILTER_LENGTH: Final = 1_000

MODELS: Final[dict[GroupState, type[Model]]] = {"dead": DeadLetter, "retrying": Delayed}
NAMES: Final = ("retry", "discard")  # in URLs
ACTIONS: Final[dict[tuple[GroupState, str], JobAction]] = {
    ("dead", "retry"): dead_letters.REDRIVE,
    ("dead", "discard"): dead_letters.DISCARD,
    ("retrying", "retry"): job_actions.RUN_NOW,
    ("retrying", "discard"): job_actions.DISCARD,
}


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupProgress(ActionProgress):
    """The progress of an action on a group. If `about` is true, `total` is only a lower limit."""

    @property
    def text(self) -> str:
        """Return a sentence that describes the progress."""
        if self.about and not self.over:
            return gettext("%(number)s done so far.") % {"number": formatting.number(self.done)}
        return ActionProgress(total=self.total, done=self.done, over=self.over).text


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupRequest:
    """One request for an action. `filter` selects the jobs that had failed at the time `seen`."""

    label: Text
    actions: Mapping[GroupState, tuple[JobActionAdmin, JobAction]]
    filter: JobFilter
    seen: datetime
    back: str

    def hidden(self, progress: ActionProgress) -> list[tuple[str, Any]]:
        """Return the form fields that make the next request select the same jobs, even if the times were relative."""
        times = {"since": self.filter.since, "until": self.filter.until, SEEN_AT_FIELD: self.seen}
        return [*((name, at.isoformat()) for name, at in times.items() if at), *progress.hidden()]


class GroupActionAdmin(SinglePageAdmin):
    """A single page with a confirmation view for each action. The query string identifies the group."""

    def get_urls(self) -> list[URLPattern]:
        """Return the URLs of the page and its actions."""
        actions = [self.route(name, f"{name}/", partial(self._handle_action, name=name)) for name in NAMES]
        return super().get_urls() + actions

    def may(self, request: HttpRequest, state: GroupState, name: str) -> bool:
        """Return whether the user may run the action on jobs in this state."""
        page = jobs_page(self, MODELS[state])
        return page is not None and page.may(request, ACTIONS[state, name])

    @with_statement_timeout
    def _handle_action(self, request: HttpRequest, name: str) -> HttpResponse:
        if not any(self.may(request, state, name) for state in MODELS):
            raise PermissionDenied
        confirmed = request.method == "POST" and request.POST.get("post") == "yes"
        cursor = clean_parameter(request.POST if confirmed else request.GET, "cursor")
        try:
            errors.check_cursor(cursor)
            asked = self._parse(request, name)
        except ValueError as error:
            raise BadRequest(str(error)) from None
        if request.method not in {"GET", "HEAD", "POST"}:
            return HttpResponseNotAllowed(["GET", "HEAD", "POST"])
        return self._run(request, asked, cursor) if confirmed else self._confirm(request, asked, cursor)

    def _parse(self, request: HttpRequest, name: str) -> GroupRequest:
        group, of_task = clean_parameter(request.GET, "group"), clean_parameter(request.GET, "all")
        chosen = chosen_filters(request.GET)
        if unsupported := unsupported_filters(request.GET):
            raise ValueError(f"This action cannot filter by {', '.join(unsupported)}. Use the Jobs page instead.")
        if group or not of_task:
            states = [errors.state_of(group)]
        else:
            states = [state for state in MODELS if state in of_task.split(",")]
            if not states or name != "retry" or "task" not in chosen:
                raise ValueError("Expected an error group, or a task and the states whose jobs to retry.")
        actions = {}
        for state in states:
            if (page := jobs_page(self, MODELS[state])) is None or not self.may(request, state, name):
                raise PermissionDenied
            actions[state] = (page, ACTIONS[state, name])
        job_states = tuple(errors.JOB_STATES[state] for state in states)
        filter = job_filter({**chosen, **chosen_filters(request.POST)}, states=job_states, group=group)
        seen = aware(parse_timestamp(request.POST.get(SEEN_AT_FIELD, "")) or stats.pauses().now)
        # The group's id implies its task. Naming the task spares PostgreSQL the tracebacks of all other tasks.
        task = clean_parameter(request.GET, "of") or filter.task
        return GroupRequest(
            label=ACTIONS[states[0], name].label if group else label_for_all(states),
            actions=actions,
            filter=replace(filter, task=task, until=min(filter.until or seen, seen)),
            seen=seen,
            back=f"{self.url('changelist')}?{urlencode(chosen)}".removesuffix("?"),
        )

    def _confirm(self, request: HttpRequest, asked: GroupRequest, cursor: str) -> HttpResponse:
        """Render the confirmation page. `cursor` is where the list found the group, which may be beyond a first scan."""
        found = errors.members(asked.filter, cursor=cursor, seconds=COUNT_SECONDS)
        number, exact = len(found.ids), not (cursor or found.cursor)
        if exact and not number:
            self.message_user(request, gettext("No matching failed jobs were found."), messages.WARNING)
            return HttpResponseRedirect(asked.back)
        parts = [
            (action, count)
            for state, (_page, action) in asked.actions.items()
            if (count := len(found.by_state.get(state, ()))) or not exact
        ]
        group = errors.with_messages([found.group])[0] if found.group and asked.filter.error_group else None
        rows = selected_jobs(
            job_stats.jobs(found.ids[:MAX_LISTED_JOBS], [job_stats.STATES[state] for state in asked.filter.states])
        )
        context = {
            "title": " ".join(action.question(count) for action, count in parts)
            if exact
            else gettext("%(action)s: all matching failed jobs?") % {"action": asked.label},
            "crumb": asked.label,
            "group": group and described(group),
            "criteria": criteria(chosen_filters(request.GET)),
            "rows": rows,
            "not_listed": formatting.number(number - len(rows)) if exact and number > len(rows) else "",
            "at_least": "" if exact else formatting.number(number),
            "warning": parts[0][0].warning,
            "stands": parts[1][0].warning if len(parts) > 1 else "",
            "button": parts[0][0].button(number) if exact and len(parts) == 1 else asked.label,
            "destroys": parts[0][0].destroys,
            "hidden": asked.hidden(GroupProgress(total=number, about=not exact)),
            "back": asked.back,
        }
        return self.page(request, "errors/confirm.html", context)

    def _run(self, request: HttpRequest, asked: GroupRequest, cursor: str) -> HttpResponse:
        """Run the action on the group's next jobs. Report the outcome if that was all, or render the progress page."""
        first, ids = not cursor, list[int]()
        by_state: dict[GroupState, list[int]] = {state: [] for state in asked.actions}
        deadline = time.monotonic() + PART_SECONDS
        while True:
            found = errors.members(asked.filter, cursor=cursor, seconds=0)
            ids += found.ids
            for state, some in found.by_state.items():
                by_state[state] += some
            cursor = found.cursor
            if not cursor or len(ids) >= PART_JOBS or time.monotonic() >= deadline:
                break
        at_once = first and not cursor
        counts: OutcomeCounts = {}
        for state, (page, action) in asked.actions.items():
            done = page.carry_out(request, action, sorted(by_state[state]), asked.seen, together=not at_once)
            counts |= {(log, f"{state} {variant}"): outcome for (log, variant), outcome in done.items()}
        if at_once:
            page.show_messages(request, counts)
            return HttpResponseRedirect(asked.back)
        progress = GroupProgress.of(request.POST) or GroupProgress(total=0, about=True)
        progress = progress.advance(ids, count_changed(counts), over=not cursor)
        context = {
            "title": asked.label,
            "crumb": asked.label,
            "progress": progress,
            "seen": asked.seen.isoformat(),
            "hidden": [*asked.hidden(progress), ("cursor", cursor)],
            "back": asked.back,
        }
        return self.page(request, "progress.html", context)


def label_for_all(states: Sequence[GroupState]) -> Text:
    """Return the name of the action that retries all of a task's failed jobs in these states."""
    if len(states) > 1:
        return gettext("Redrive and run all now")
    return MATCHING_LABELS[ACTIONS[states[0], "retry"].name]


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
        "first": formatting.clock(group.first),
        "last": formatting.clock(group.last),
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
