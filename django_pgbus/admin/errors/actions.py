"""
Retry or discard all jobs of an error group.

These are the actions of the dead letter and delayed job lists, with their permissions and log entries. They cover the
jobs that had failed when the confirmation page was rendered. A group that is too large for one request continues on
the progress page.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any, Final, cast
from urllib.parse import urlencode

from django.contrib import messages
from django.contrib.admin.exceptions import NotRegistered
from django.core.exceptions import BadRequest, PermissionDenied
from django.db.models import Model
from django.http import HttpRequest, HttpResponse, HttpResponseNotAllowed, HttpResponseRedirect
from django.urls import URLPattern, path
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.actions import SEEN_AT_FIELD, JobAction, JobActionAdmin, count_changed
from django_pgbus.admin.common.base import PgbusAdmin, with_statement_timeout
from django_pgbus.admin.common.markup import path_html
from django_pgbus.admin.common.params import clean_parameter, parse_timestamp
from django_pgbus.admin.common.progress import ActionProgress
from django_pgbus.admin.errors.params import aware, chosen_filters, job_filter
from django_pgbus.admin.jobs import actions as job_actions
from django_pgbus.admin.jobs import dead_letters
from django_pgbus.diagnostics.job_status import Text
from django_pgbus.queues import stats
from django_pgbus.queues.models import DeadLetter, Delayed
from django_pgbus.search import JobFilter, errors
from django_pgbus.search.errors import GroupState

COUNT_SECONDS: Final = 0.7  # How long the confirmation page counts the group's jobs.
PART_SECONDS: Final = 2.0  # How long one request looks for jobs to change.
PART_JOBS: Final = 4_000  # A request stops looking for more jobs once it has this many.

MODELS: Final[dict[GroupState, type[Model]]] = {"dead": DeadLetter, "retrying": Delayed}
LABELS: Final[dict[str, Text]] = {"retry": _("Retry"), "discard": _("Discard")}
ACTIONS: Final[dict[tuple[GroupState, str], JobAction]] = {
    ("dead", "retry"): replace(
        dead_letters.REDRIVE,
        question=lambda n: (
            ngettext("Retry %(number)s dead letter?", "Retry %(number)s dead letters?", n)
            % {"number": formatting.number(n)}
        ),
        button=lambda n: (
            ngettext("Retry %(number)s dead letter", "Retry %(number)s dead letters", n)
            % {"number": formatting.number(n)}
        ),
    ),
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
    """One request for an action. `filter` selects the group's jobs that had failed at the time `seen`."""

    label: Text
    action: JobAction
    jobs_page: JobActionAdmin
    filter: JobFilter
    seen: datetime
    back: str

    def hidden(self, progress: ActionProgress) -> list[tuple[str, Any]]:
        """Return the form fields that make the next request select the same jobs, even if the times were relative."""
        times = {"since": self.filter.since, "until": self.filter.until, SEEN_AT_FIELD: self.seen}
        return [*((name, at.isoformat()) for name, at in times.items() if at), *progress.hidden()]


class GroupActionAdmin(PgbusAdmin):
    """A single page with a confirmation view for each action. The query string identifies the group."""

    def get_urls(self) -> list[URLPattern]:
        """Return the URLs of the page and its actions."""
        wrap, model = self.admin_site.admin_view, self.opts.model_name
        return [
            path("", wrap(self.changelist_view), name=f"pgbus_{model}_changelist"),
            *(path(f"{name}/", wrap(self._view(name)), name=f"pgbus_{model}_{name}") for name in LABELS),
        ]

    def jobs_page(self, state: GroupState) -> JobActionAdmin | None:
        """Return the page that lists the jobs in this state, or None if this site does not have it."""
        try:
            return cast("JobActionAdmin", self.admin_site.get_model_admin(MODELS[state]))
        except NotRegistered:
            return None

    def may(self, request: HttpRequest, state: GroupState, name: str) -> bool:
        """Return whether the user may run the action on jobs in this state."""
        page = self.jobs_page(state)
        return page is not None and page.may(request, ACTIONS[state, name])

    def _view(self, name: str) -> Callable[..., HttpResponse]:
        def view(request: HttpRequest) -> HttpResponse:
            return self._handle_action(request, name)

        return view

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
        group = clean_parameter(request.GET, "group")
        state = errors.state_of(group)
        jobs_page = self.jobs_page(state)
        if jobs_page is None or not self.may(request, state, name):
            raise PermissionDenied
        chosen = chosen_filters(request.GET)
        filter = job_filter({**chosen, **chosen_filters(request.POST)}, group=group)
        seen = aware(parse_timestamp(request.POST.get(SEEN_AT_FIELD, "")) or stats.pauses().now)
        # The group's id implies its task. Naming the task spares PostgreSQL the tracebacks of all other tasks.
        task = clean_parameter(request.GET, "of") or filter.task
        return GroupRequest(
            label=LABELS[name],
            action=ACTIONS[state, name],
            jobs_page=jobs_page,
            filter=replace(filter, task=task, until=min(filter.until or seen, seen)),
            seen=seen,
            back=f"{self.url('changelist')}?{urlencode(chosen)}".removesuffix("?"),
        )

    def _confirm(self, request: HttpRequest, asked: GroupRequest, cursor: str) -> HttpResponse:
        """Render the confirmation page. `cursor` is where the list found the group, which may be beyond a first scan."""
        found = errors.members(asked.filter, cursor=cursor, seconds=COUNT_SECONDS)
        number, exact = len(found.ids), not (cursor or found.cursor)
        if exact and not number:
            self.message_user(request, gettext("This error group has no jobs left."), messages.WARNING)
            return HttpResponseRedirect(asked.back)
        action, filter = asked.action, asked.filter
        group = errors.with_messages([found.group])[0] if found.group else None
        context = {
            "title": action.question(number)
            if exact
            else gettext("%(action)s: all jobs in this group?") % {"action": asked.label},
            "crumb": asked.label,
            "group": group and described(group),
            "queue": formatting.printable(filter.queue),
            "at_least": "" if exact else formatting.number(number),
            "warning": action.warning,
            "button": action.button(number) if exact else asked.label,
            "destroys": action.destroys,
            "hidden": asked.hidden(GroupProgress(total=number, about=not exact)),
            "back": asked.back,
        }
        return self.page(request, "errors/confirm.html", context)

    def _run(self, request: HttpRequest, asked: GroupRequest, cursor: str) -> HttpResponse:
        """Run the action on the group's next jobs. Report the outcome if that was all, or render the progress page."""
        first, ids = not cursor, list[int]()
        deadline = time.monotonic() + PART_SECONDS
        while True:
            found = errors.members(asked.filter, cursor=cursor, seconds=0)
            ids += found.ids
            cursor = found.cursor
            if not cursor or len(ids) >= PART_JOBS or time.monotonic() >= deadline:
                break
        at_once = first and not cursor
        counts = asked.jobs_page.carry_out(request, asked.action, sorted(ids), asked.seen, together=not at_once)
        if at_once:
            asked.jobs_page.show_messages(request, counts)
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
