"""
Actions on the combined list: on the ticked jobs, or on all jobs that match a search.

Either may span tables, so an action is delegated to each table's ModelAdmin. Ticked jobs to which the action does not
apply are counted and reported.

For a search, the confirmation page counts the matches and freezes the search: relative times become absolute, and the
time range ends when the page was rendered, so later jobs are left alone. The action then follows the search's cursor,
over several requests if necessary (see `common/progress.py`), and never processes more jobs than the user confirmed.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from typing import Any, Final

from django.contrib import messages
from django.contrib.admin.helpers import ACTION_CHECKBOX_NAME
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect, QueryDict
from django.utils.translation import gettext, ngettext_lazy
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common.actions import (
    JOBS_PER_TRANSACTION,
    MAX_LISTED_JOBS,
    SEEN_AT_FIELD,
    JobAction,
    JobActionAdmin,
    OutcomeCounts,
    count_changed,
    criteria,
    jobs_page,
)
from django_pgbus.admin.common.limits import PageTimeoutError, bounded
from django_pgbus.admin.common.params import clean_parameter, parse_timestamp
from django_pgbus.admin.common.progress import ActionProgress
from django_pgbus.admin.jobs.base import BaseJobAdmin
from django_pgbus.admin.jobs.labels import MODELS
from django_pgbus.admin.jobs.search_form import STATE_LABELS, InvalidSearchError, JobSearch
from django_pgbus.jobs import stats
from django_pgbus.jobs.stats import ListedJob
from django_pgbus.queues.stats import MAX_COUNT, Count, pauses
from django_pgbus.reporting import job_status
from django_pgbus.reporting.filters import aware
from django_pgbus.reporting.formatting import counted
from django_pgbus.reporting.job_status import Text
from django_pgbus.reporting.search import JobFilter, count, find
from django_pgbus.tasks.results import parsed_id

ACTION_LABELS: Final[dict[str, Text]] = {
    "run_now": _("Run selected jobs now"),
    "hand_back": _("Hand back selected jobs"),
    "redrive": _("Redrive selected dead letters"),
    "discard": _("Discard selected jobs"),
}
NOT_APPLICABLE: Final = counted(
    ngettext_lazy(
        "%(number)s of the selected jobs is left unchanged: this action does not apply to its state, or you "
        "do not have permission.",
        "%(number)s of the selected jobs are left unchanged: this action does not apply to their state, or "
        "you do not have permission.",
        "count",
    )
)
ALREADY_ENDED: Final = counted(
    ngettext_lazy(
        "%(number)s of the selected jobs had already ended and was left unchanged.",
        "%(number)s of the selected jobs had already ended and were left unchanged.",
        "count",
    )
)


# The states in which an action applies to every job, so that the number of matches is the number of affected jobs.
MATCHING_STATES: Final = {
    "redrive": ("dead",),
    "run_now": ("delayed",),
    "discard": ("ready", "running", "delayed", "parked", "dead"),
}
MATCHING_LABELS: Final[dict[str, Text]] = {
    "redrive": _("Redrive all"),
    "run_now": _("Run all now"),
    "discard": _("Discard all"),
}
COUNT_SECONDS: Final = 20.0  # If counting takes longer, the action is refused, because the count would not be true.
SCAN_SECONDS: Final = 5.0  # How long one request looks for the next jobs to process.

TableActions = dict[str, tuple[JobActionAdmin, JobAction]]


class SelectionAdmin(BaseJobAdmin):
    """Confirm and run an action on jobs from several tables."""

    def _actions_by_table(self, request: HttpRequest, name: str) -> TableActions:
        """Map each job table on which the user may run the action called `name` to its ModelAdmin and that action."""
        pages = {place: jobs_page(self, MODELS[place]) for place in stats.OPEN}
        return {
            place: (page, action)
            for place, page in pages.items()
            if page is not None
            for action in page.job_actions
            if action.name == name and page.may(request, action)
        }

    def _handle_selection(self, request: HttpRequest, name: str) -> HttpResponse:
        """Show the confirmation page for the action called `name` or, once confirmed, run it on each table's jobs."""
        if not (actions := self._actions_by_table(request, name)):
            raise PermissionDenied
        ids = [pk for text in request.POST.getlist(ACTION_CHECKBOX_NAME)[:MAX_COUNT] if (pk := parsed_id(text))]
        jobs = stats.jobs(ids, [place for place in stats.OPEN if self.link(request, MODELS[place])]) if ids else []
        if not jobs:
            text = gettext("Nothing was changed. The selected jobs have finished or no longer exist.")
            return self._refuse(request, text if ids else gettext("No jobs were selected."))
        affected = [
            job for place in actions for job in jobs if job.place == place and actions[place][1].applies_to(job)
        ]
        not_applicable = len(jobs) - len(affected)
        if request.POST.get("post") != "yes" and affected:
            context = {
                **actions[affected[0].place][1].confirmation(affected[:MAX_LISTED_JOBS], len(affected)),
                "aside": NOT_APPLICABLE(not_applicable) if not_applicable else "",
                "criteria": criteria(request.GET),
                "hidden": [
                    *((ACTION_CHECKBOX_NAME, id) for id in ids),
                    ("action", name),
                    (SEEN_AT_FIELD, pauses().now.isoformat()),
                ],
                "back": request.get_full_path(),
            }
            return self.page(request, "confirm.html", context)
        seen = parse_timestamp(request.POST.get(SEEN_AT_FIELD, ""))
        for place, (admin, action) in actions.items():
            if chosen := [job.id for job in affected if job.place == place]:
                admin.show_messages(request, admin.carry_out(request, action, chosen, seen))
        for number, message in ((not_applicable, NOT_APPLICABLE), (len(set(ids)) - len(jobs), ALREADY_ENDED)):
            if number:
                self.message_user(request, message(number), messages.WARNING)
        return HttpResponseRedirect(request.get_full_path())

    def _matching_actions(
        self, request: HttpRequest, wanted: JobFilter | None, matches: Sequence[ListedJob] | None
    ) -> list[str]:
        """Return the names of the actions to offer. `matches` holds all matching jobs, or is None if there may be more."""
        if wanted is None:
            return []
        states = set(wanted.states) if matches is None else {job.state for job in matches}
        return [name for name in MATCHING_STATES if states & self._actions_by_state(request, name).keys()]

    def _actions_by_state(self, request: HttpRequest, name: str) -> TableActions:
        """Map each state in which the user may run the action to its table's ModelAdmin and action."""
        tables = self._actions_by_table(request, name)
        return {state: found for state in MATCHING_STATES.get(name, ()) if (found := tables.get(stats.STATES[state]))}

    def _handle_matching(self, request: HttpRequest, name: str) -> HttpResponse:
        """Show the confirmation page for the action called `name` or, once confirmed, process the next jobs."""
        actions = self._actions_by_state(request, name)
        if not actions:
            raise PermissionDenied
        confirmed = request.POST.get("post") == "yes"
        search = (
            JobSearch.of(QueryDict(clean_parameter(request.POST, "search")))
            if confirmed
            else JobSearch.of(request.GET, self.place)
        )
        snapshot = job_status.read_snapshot()
        try:
            wanted = search.job_filter(stats.PLACES, snapshot) if search.is_active else None
        except InvalidSearchError as error:
            return self._refuse(request, str(error))
        if wanted is None or not (states := tuple(state for state in wanted.states if state in actions)):
            return self._refuse(request, gettext("No jobs were selected."))
        actions = {state: actions[state] for state in states}
        if confirmed:
            return self._run_matching(request, search, replace(wanted, states=states), actions)
        return self._confirm_matching(
            request, search, replace(wanted, states=states), actions, aware(snapshot.pauses.now)
        )

    def _confirm_matching(
        self, request: HttpRequest, search: JobSearch, wanted: JobFilter, actions: TableActions, now: datetime
    ) -> HttpResponse:
        nothing = gettext("Nothing was changed. This action applies to none of the matching jobs.")
        if wanted.since and wanted.since > now:
            return self._refuse(request, nothing)
        until = min(wanted.until or now, now)
        wanted = replace(wanted, until=until)
        counted = count_matches(wanted, COUNT_SECONDS)
        if counted.more:
            text = gettext("Nothing was changed. Counting the matching jobs took too long. Add a filter and try again.")
            return self._refuse(request, text)
        if not (number := counted.number):
            return self._refuse(request, nothing)
        listed = find(wanted, limit=MAX_LISTED_JOBS).jobs[:number]
        frozen = search.query_string(
            state=",".join(wanted.states),
            since=wanted.since.isoformat() if wanted.since else "",
            until=until.isoformat(),
            worker=wanted.worker,
        )
        first = next(iter(actions.values()))[1]
        states = ", ".join(str(STATE_LABELS[state]) for state in wanted.states)
        context = {
            **first.confirmation(listed, number),
            "aside": gettext("This affects the matching jobs in these states: %(states)s.") % {"states": states},
            "criteria": criteria({**search.values, "state": ""}),  # `aside` names the states.
            "hidden": _hidden(first, frozen, now, ActionProgress(total=number), ""),
            "back": request.get_full_path(),
        }
        return self.page(request, "confirm.html", context)

    def _run_matching(
        self, request: HttpRequest, search: JobSearch, wanted: JobFilter, actions: TableActions
    ) -> HttpResponse:
        """Process the next matching jobs. Return to the list if one request was enough, or else show the progress."""
        progress = ActionProgress.of(request.POST)
        seen = parse_timestamp(request.POST.get(SEEN_AT_FIELD, ""))
        start = clean_parameter(request.POST, "cursor")
        invalid = gettext("Nothing was changed. The confirmation is not valid. Search again.")
        if progress is None or seen is None or wanted.until is None:
            return self._refuse(request, invalid)
        remaining = progress.total - progress.processed
        try:
            jobs, cursor = _next_jobs(wanted, start, min(remaining, MAX_COUNT))
        except ValueError:
            return self._refuse(request, invalid)
        over = not cursor or len(jobs) >= remaining
        in_one_request = over and not start
        counts: OutcomeCounts = {}
        for admin, action in dict.fromkeys(actions.values()):
            ids = sorted(job.id for job in jobs if actions[job.state][0] is admin)
            for key, (outcome, number) in admin.carry_out(
                request, action, ids, seen, together=not in_one_request
            ).items():
                counts[key] = (outcome, number + counts.get(key, (outcome, 0))[1])
        if in_one_request:
            self.show_messages(request, counts)
            return HttpResponseRedirect(request.get_full_path())
        progress = progress.advance([job.id for job in jobs], count_changed(counts), over=over)
        first = next(iter(actions.values()))[1]
        context = {
            "title": first.label,
            "crumb": first.label,
            "progress": progress,
            "seen": seen.isoformat(),
            "hidden": _hidden(first, search.query_string(), seen, progress, cursor),
            "back": request.get_full_path(),
        }
        return self.page(request, "progress.html", context)

    def _refuse(self, request: HttpRequest, text: str) -> HttpResponse:
        self.message_user(request, text, messages.WARNING)
        return HttpResponseRedirect(request.get_full_path())


def count_matches(wanted: JobFilter, seconds: float, steps: int | None = None) -> Count:
    """Count the matching jobs for about `seconds`. A statement timeout gives a lower bound of zero instead of an error."""
    try:
        with bounded():
            return count(wanted, seconds=seconds, steps=steps)
    except PageTimeoutError:
        return Count(0, more=True)


def _next_jobs(wanted: JobFilter, cursor: str, most: int) -> tuple[list[ListedJob], str]:
    """Return up to `most` matches from `cursor` on, and the cursor after them, which is "" if there are no more."""
    jobs: list[ListedJob] = []
    deadline = time.monotonic() + SCAN_SECONDS
    while len(jobs) < most:
        found = find(wanted, cursor=cursor, limit=min(most - len(jobs), JOBS_PER_TRANSACTION))
        jobs += found.jobs
        cursor = found.cursor
        if not cursor or time.monotonic() > deadline:
            break
    return jobs, cursor


def _hidden(
    action: JobAction, query_string: str, seen: datetime, progress: ActionProgress, cursor: str
) -> list[tuple[str, Any]]:
    return [
        ("action", action.name),
        ("select_across", 1),
        ("search", query_string.removeprefix("?")),
        (SEEN_AT_FIELD, seen.isoformat()),
        ("cursor", cursor),
        *progress.hidden(),
    ]
