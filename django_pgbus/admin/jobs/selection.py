"""
Actions on the jobs that are ticked in the combined list.

A selection may span tables, so an action is delegated to each table's ModelAdmin. Selected jobs to which the action does
not apply are counted and reported.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final

from django.contrib import messages
from django.contrib.admin.exceptions import NotRegistered
from django.contrib.admin.helpers import ACTION_CHECKBOX_NAME
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.actions import (
    MAX_LISTED_JOBS,
    SEEN_AT_FIELD,
    JobAction,
    JobActionAdmin,
    criteria,
    selected_jobs,
)
from django_pgbus.admin.common.params import parse_timestamp
from django_pgbus.admin.jobs.base import BaseJobAdmin
from django_pgbus.admin.jobs.list_base import MODELS
from django_pgbus.jobs import stats
from django_pgbus.jobs.stats import ListedJob
from django_pgbus.queues.stats import MAX_COUNT, pauses
from django_pgbus.reporting.job_status import Text
from django_pgbus.tasks.results import parsed_id

ACTION_ORDER: Final = ("run_now", "hand_back", "redrive", "discard")
ACTION_LABELS: Final[dict[str, Text]] = {
    "run_now": _("Run selected jobs now"),
    "hand_back": _("Hand back selected jobs"),
    "redrive": _("Redrive selected dead letters"),
    "discard": _("Discard selected jobs"),
}


@dataclass(frozen=True, slots=True, kw_only=True)
class TableSelection:
    """The selected jobs of one table, with the ModelAdmin and the action that will process them."""

    admin: JobActionAdmin
    action: JobAction
    jobs: Sequence[ListedJob]


class SelectionAdmin(BaseJobAdmin):
    """Confirm and run an action on selected jobs from several tables."""

    def _actions_by_table(self, request: HttpRequest, name: str) -> dict[str, tuple[JobActionAdmin, JobAction] | None]:
        """Map each job table to its ModelAdmin and its action called `name`, or to None if the user has no such action."""
        found: dict[str, tuple[JobActionAdmin, JobAction] | None] = {}
        for place in stats.OPEN:
            try:
                other: Any = self.admin_site.get_model_admin(MODELS[place])
            except NotRegistered:
                continue
            named = [one for one in getattr(other, "job_actions", ()) if one.name == name and other.may(request, one)]
            found[place] = (other, named[0]) if named else None
        return found

    def _handle_selection(self, request: HttpRequest, name: str) -> HttpResponse:
        """Show the confirmation page for the action called `name` or, once confirmed, run it on each table's jobs."""
        table_actions = self._actions_by_table(request, name)
        if not any(table_actions.values()):
            raise PermissionDenied
        ids = [pk for text in request.POST.getlist(ACTION_CHECKBOX_NAME)[:MAX_COUNT] if (pk := parsed_id(text))]
        jobs = stats.jobs(ids, [place for place in table_actions if self.link(request, MODELS[place])]) if ids else []
        if not jobs:
            text = gettext("Nothing was changed. The selected jobs have finished or no longer exist.")
            self.message_user(request, text if ids else gettext("No jobs were selected."), messages.WARNING)
            return HttpResponseRedirect(request.get_full_path())
        selections = list(_group_by_table(jobs, table_actions))
        not_applicable = len(jobs) - sum(len(one.jobs) for one in selections)
        if request.POST.get("post") != "yes" and selections:
            return self._confirm_selection(request, name, ids, selections, not_applicable)
        for one in selections:
            seen = parse_timestamp(request.POST.get(SEEN_AT_FIELD, ""))
            counts = one.admin.carry_out(request, one.action, [job.id for job in one.jobs], seen)
            one.admin.show_messages(request, counts)
        for number, message_for in (
            (not_applicable, _not_applicable_message),
            (len(set(ids)) - len(jobs), _already_ended_message),
        ):
            if number:
                self.message_user(request, message_for(number), messages.WARNING)
        return HttpResponseRedirect(request.get_full_path())

    def _confirm_selection(
        self,
        request: HttpRequest,
        name: str,
        ids: Sequence[int],
        selections: Sequence[TableSelection],
        not_applicable: int,
    ) -> HttpResponse:
        """Render the confirmation page, which also counts the selected jobs to which the action does not apply."""
        jobs = [job for one in selections for job in one.jobs]
        first = selections[0].action
        rows = selected_jobs(jobs[:MAX_LISTED_JOBS])
        context = {
            "title": first.question(len(jobs)),
            "crumb": first.label,
            "warning": first.warning,
            "button": first.button(len(jobs)),
            "destroys": first.destroys,
            "aside": _not_applicable_message(not_applicable) if not_applicable else "",
            "criteria": criteria(request.GET),
            "rows": rows,
            "not_listed": formatting.number(len(jobs) - len(rows)) if len(jobs) > len(rows) else "",
            "hidden": [
                *((ACTION_CHECKBOX_NAME, id) for id in ids),
                ("action", name),
                (SEEN_AT_FIELD, pauses().now.isoformat()),
            ],
            "back": request.get_full_path(),
        }
        return self.page(request, "confirm.html", context)


def _group_by_table(
    jobs: Sequence[ListedJob], table_actions: dict[str, tuple[JobActionAdmin, JobAction] | None]
) -> Iterator[TableSelection]:
    """Group the jobs by table, and omit those to which the action does not apply."""
    for place, table_action in table_actions.items():
        if table_action is None:
            continue
        admin, action = table_action
        if fit := [job for job in jobs if job.place == place and action.applies_to(job)]:
            yield TableSelection(admin=admin, action=action, jobs=fit)


def _not_applicable_message(number: int) -> str:
    text = ngettext(
        "%(number)s of the selected jobs is left unchanged: this action does not apply to its state, or you "
        "do not have permission.",
        "%(number)s of the selected jobs are left unchanged: this action does not apply to their state, or "
        "you do not have permission.",
        number,
    )
    return text % {"number": formatting.number(number)}


def _already_ended_message(number: int) -> str:
    text = ngettext(
        "%(number)s of the selected jobs had already ended and was left unchanged.",
        "%(number)s of the selected jobs had already ended and were left unchanged.",
        number,
    )
    return text % {"number": formatting.number(number)}
