"""
Admin actions on jobs. Each one requires a POST, is confirmed on a page that shows the job count, and is logged.

An action appears in the change list's action menu and as a button on a job's detail page. Both lead to the same
confirmation page. One request processes at most `MAX_COUNT` jobs, in transactions of `JOBS_PER_TRANSACTION` jobs. Each
transaction also writes its admin log entries, so the log always matches the changes. Larger selections are processed over
several requests (see `progress.py`).

To add an action, follow the steps in `admin/__init__.py`. Its permission is declared in `Meta.permissions` of `Message`
or `DeadLetter` in `queues/models.py`, which needs a migration.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial, partialmethod
from typing import Any, Final

from django.contrib import messages
from django.contrib.admin.helpers import ACTION_CHECKBOX_NAME
from django.contrib.admin.models import CHANGE, LogEntry
from django.contrib.admin.utils import quote, unquote
from django.core.exceptions import PermissionDenied
from django.db import transaction
from django.db.models import Model, QuerySet
from django.http import HttpRequest, HttpResponse, HttpResponseNotAllowed, HttpResponseRedirect
from django.urls import URLPattern
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin, with_statement_timeout
from django_pgbus.admin.common.params import parse_timestamp
from django_pgbus.admin.common.progress import ActionProgress, count_selection, log_bulk_action
from django_pgbus.conf import database
from django_pgbus.postgres import retrying
from django_pgbus.queues import stats
from django_pgbus.queues.stats import MAX_COUNT
from django_pgbus.reporting.job_status import Text
from django_pgbus.reporting.masking import listed_contents

JOBS_PER_TRANSACTION: Final = 1_000  # The number of jobs that an action changes in one transaction.
MAX_LISTED_JOBS: Final = 20  # The number of jobs that a confirmation page lists by name.
SEEN_AT_FIELD: Final = "seen"  # The form field that holds the time at which the confirmation page was rendered.


@dataclass(frozen=True, slots=True)
class ActionOutcome:
    """
    The jobs for which an admin action had the same outcome.

    `log` is the text of the admin log entry, and is empty if the jobs were not changed. `message` is shown to the
    operator at `level`: a string as it is, and a lazy plural with the job count (see `formatting.counted()`). Outcomes
    with the same `log` and `variant` are reported in one message.
    """

    ids: frozenset[int]
    log: str
    message: Text
    level: int = messages.SUCCESS
    variant: str = ""


OutcomeCounts = dict[tuple[str, str], tuple[ActionOutcome, int]]  # Maps (log, variant) to an outcome and its job count.


@dataclass(frozen=True, slots=True, kw_only=True)
class JobAction:
    """
    An admin action on jobs.

    `permission` is "pgbus.<codename>", where the codename is declared in a model's `Meta.permissions` (`queues/models.py`).

    `question` and `button` take the job count and return the texts of the confirmation page. `carry_out` takes the job
    ids and the time at which that page was rendered, and returns the outcomes. `applies_to` returns whether the action
    makes sense for a row; if not, the row's page has no button for it. `carry_out_one`, if set, replaces `carry_out` on a
    row's own page.
    """

    name: str
    permission: str
    label: Text
    menu_label: Text
    question: Callable[[int], str]
    button: Callable[[int], str]
    warning: Text
    carry_out: Callable[[Sequence[int], datetime | None], list[ActionOutcome]]
    carry_out_one: Callable[[Sequence[int], datetime | None], list[ActionOutcome]] | None = None
    destroys: bool = False
    applies_to: Callable[[Any], bool] = lambda row: True

    def confirmation(self, jobs: Sequence[Any], number: int) -> dict[str, Any]:
        """Return the context that every confirmation page of this action has. `jobs` are the first of `number` jobs."""
        return {
            "title": self.question(number),
            "crumb": self.label,
            "warning": self.warning,
            "button": self.button(number),
            "destroys": self.destroys,
            "rows": selected_jobs(jobs),
            "not_listed": formatting.number(number - len(jobs)) if jobs and number > len(jobs) else "",
            "part": formatting.number(MAX_COUNT) if number > MAX_COUNT else "",
        }

    def as_action(self) -> Callable[..., Any]:
        """Return a function that can be listed in `ModelAdmin.actions`."""

        def act(admin: JobActionAdmin, request: HttpRequest, queryset: QuerySet[Any]) -> HttpResponse | None:
            return admin.handle_list_action(request, self, queryset)

        act.__name__ = self.name
        act.short_description = self.menu_label  # type: ignore[attr-defined]
        act.allowed_permissions = (self.name,)  # type: ignore[attr-defined]
        return act


class JobActionAdmin(PgbusAdmin):
    """An admin page with actions on its jobs."""

    job_actions: tuple[JobAction, ...] = ()
    detail_actions: tuple[JobAction, ...] = ()  # offered only on a job's own page
    # The column that records when a job entered this table. Actions skip jobs that entered it after the confirmation page
    # was rendered.
    arrival_field = "enqueued_at"

    def __init_subclass__(cls, **kwargs: Any) -> None:
        """Offer `job_actions` in the action menu, with the `has_<name>_permission` methods that Django asks for."""
        super().__init_subclass__(**kwargs)
        if "job_actions" in vars(cls):
            cls.actions = tuple(action.as_action() for action in cls.job_actions)
            for action in cls.job_actions:
                setattr(cls, f"has_{action.name}_permission", partialmethod(cls.may, action=action))

    def may(self, request: HttpRequest, action: JobAction) -> bool:
        """Return whether the user has both the view permission and the action's permission."""
        return self.has_view_permission(request) and self.has_all(request, action.permission)

    def current_url(self, request: HttpRequest, pk: Any) -> str:
        """Return the URL of the job's page, which changes with its state, or "" if the user cannot view one."""
        return ""

    def get_urls(self) -> list[URLPattern]:
        """Add a confirmation URL for each action to Django's URLs."""
        return [
            self.route(
                action.name, f"<path:object_id>/{action.name}/", partial(self._handle_object_action, action=action)
            )
            for action in self.job_actions + self.detail_actions
        ] + super().get_urls()

    def buttons(self, request: HttpRequest, pk: Any, row: Any) -> list[dict[str, Any]]:
        """Return a button for each action that applies to the row and that the user may run."""
        return [
            {
                "label": action.label,
                "url": self.url(action.name, quote(pk)),
                "destroys": action.destroys,
            }
            for action in self.job_actions + self.detail_actions
            if self.may(request, action) and action.applies_to(row)
        ]

    # --- change list --------------------------------------------------------------------------------------

    def handle_list_action(
        self, request: HttpRequest, action: JobAction, queryset: QuerySet[Any]
    ) -> HttpResponse | None:
        """Show the confirmation page or, once confirmed, run the action on the rows that existed when it was shown."""
        if not self.may(request, action):
            raise PermissionDenied
        across = request.POST.get("select_across") == "1"
        if request.POST.get("post") == "yes":
            seen = parse_timestamp(request.POST.get(SEEN_AT_FIELD, ""))
            if seen is not None:
                queryset = queryset.filter(**{f"{self.arrival_field}__lte": seen})
            if across and (progress := ActionProgress.of(request.POST)):
                return self._run_next_part(request, action, queryset, progress, seen)
            ids = list(queryset.values_list("pk", flat=True)[:MAX_COUNT])
            self.show_messages(request, self.carry_out(request, action, ids, seen))
            return None
        found = list(queryset[: MAX_LISTED_JOBS + 1])
        number, about = len(found), False
        if len(found) > MAX_LISTED_JOBS:
            number, about = count_selection(self.get_paginator(request, queryset, MAX_LISTED_JOBS))
        chosen = [(ACTION_CHECKBOX_NAME, pk) for pk in ([0] if across else queryset.values_list("pk", flat=True))]
        parts = ActionProgress(total=number, about=about).hidden() if across and number > MAX_COUNT else []
        return self._confirmation_page(
            request,
            action,
            found[:MAX_LISTED_JOBS],
            number,
            about=about,
            hidden=[*chosen, ("action", action.name), ("select_across", int(across)), *parts],
            back=request.get_full_path(),
        )

    def _run_next_part(
        self,
        request: HttpRequest,
        action: JobAction,
        queryset: QuerySet[Any],
        progress: ActionProgress,
        seen: datetime | None,
    ) -> HttpResponse:
        """Run the action on the next `MAX_COUNT` rows in id order, and render the progress page."""
        rest = queryset.filter(pk__gt=progress.after).order_by("pk")
        ids = list(rest.values_list("pk", flat=True)[:MAX_COUNT])
        done = count_changed(self.carry_out(request, action, ids, seen, together=True))
        progress = progress.advance(ids, done, over=len(ids) < MAX_COUNT)
        context = {
            "title": action.label,
            "crumb": action.label,
            "progress": progress,
            "seen": seen.isoformat() if seen else "",
            "hidden": [
                (ACTION_CHECKBOX_NAME, 0),
                ("action", action.name),
                ("select_across", 1),
                *([(SEEN_AT_FIELD, seen.isoformat())] if seen else []),
                *progress.hidden(),
            ],
            "back": request.get_full_path(),
        }
        return self.page(request, "progress.html", context)

    # --- detail page --------------------------------------------------------------------------------------

    @with_statement_timeout
    def _handle_object_action(self, request: HttpRequest, action: JobAction, object_id: str) -> HttpResponse:
        if not self.may(request, action):
            raise PermissionDenied
        obj = self.get_object(request, unquote(object_id))
        if obj is None:
            return self.not_found(request, object_id)
        match request.method:
            case "POST" if request.POST.get("post") == "yes":
                seen = parse_timestamp(request.POST.get(SEEN_AT_FIELD, ""))
                action = replace(action, carry_out=action.carry_out_one or action.carry_out)
                self.show_messages(request, self.carry_out(request, action, [obj.pk], seen))
                return HttpResponseRedirect(self.current_url(request, obj.pk) or self.url("changelist"))
            case "GET" | "HEAD" | "POST":
                back = self.url("change", quote(obj.pk))
                return self._confirmation_page(request, action, [obj], 1, hidden=[], back=back)
        return HttpResponseNotAllowed(["GET", "HEAD", "POST"])

    # --- shared by both pages -----------------------------------------------------------------------------

    def _confirmation_page(
        self,
        request: HttpRequest,
        action: JobAction,
        rows: Sequence[Any],
        number: int,
        *,
        about: bool = False,
        hidden: list[tuple[str, Any]],
        back: str,
    ) -> HttpResponse:
        """
        Render the page that asks the user to confirm the action.

        `rows` are the jobs to list, and `number` counts all selected jobs (an estimate if `about` is true). `hidden`
        holds the hidden form fields, and `back` is the URL to return to on cancelling.
        """
        context = {
            **action.confirmation(rows, number),
            "criteria": criteria(request.GET) if hidden else [],
            "about": about,
            "hidden": [*hidden, (SEEN_AT_FIELD, stats.pauses().now.isoformat())],
            "back": back,
        }
        return self.page(request, "confirm.html", context)

    def carry_out(
        self,
        request: HttpRequest,
        action: JobAction,
        ids: Sequence[int],
        seen: datetime | None,
        *,
        together: bool = False,
    ) -> OutcomeCounts:
        """
        Run the action in transactions of `JOBS_PER_TRANSACTION` jobs, and return the job count for each outcome.

        The admin log gets one entry per job. With `together`, it gets one entry per transaction that lists all ids.
        """
        counts: OutcomeCounts = {}
        for batch in _batches(ids):
            for done in retrying(lambda: self._transaction(request, action, batch, seen, together=together)):  # noqa: B023
                outcome_key = (done.log, done.variant)
                counts[outcome_key] = (done, counts.get(outcome_key, (done, 0))[1] + len(done.ids))
        return counts

    def show_messages(self, request: HttpRequest, counts: OutcomeCounts) -> None:
        """Show the user one message per outcome, with its job count."""
        for done, number in counts.values():
            if number:
                text = done.message if isinstance(done.message, str) else formatting.counted(done.message)(number)
                self.message_user(request, text, done.level)
        if not any(number for _, number in counts.values()):
            self.message_user(
                request, gettext("Nothing was changed. The selected jobs are no longer in this list."), messages.WARNING
            )

    def _transaction(
        self, request: HttpRequest, action: JobAction, ids: Sequence[int], seen: datetime | None, *, together: bool
    ) -> list[ActionOutcome]:
        with transaction.atomic(using=database()):
            rows = {row.pk: row for row in self.get_queryset(request).filter(pk__in=ids).only("pk", "task")}
            outcomes = action.carry_out(ids, seen)
            for done in outcomes:
                logged = [rows[pk] for pk in sorted(done.ids) if pk in rows] if done.log else []
                if logged and together:
                    log_bulk_action(request, logged, done.log)
                elif logged:
                    LogEntry.objects.log_actions(request.user.pk, logged, CHANGE, done.log)  # type: ignore[arg-type]
            return outcomes


@dataclass(frozen=True, slots=True)
class SelectedJob:
    """A job as a confirmation page lists it. `preview` holds its masked arguments."""

    text: str
    found_task: Any
    preview: str

    def __str__(self) -> str:
        return self.text


def selected_jobs(jobs: Sequence[Any]) -> list[SelectedJob]:
    """Return the jobs as a confirmation page lists them."""
    found = listed_contents(jobs)
    return [
        SelectedJob(formatting.printable(str(job)), found[job.id].code.found, found[job.id].preview) for job in jobs
    ]


def jobs_page(page: PgbusAdmin, model: type[Model]) -> JobActionAdmin | None:
    """Return the page of a job table on the same site as `page`, or None if the site does not have ours."""
    found = page.admin_site.get_model_admin(model) if page.admin_site.is_registered(model) else None
    return found if isinstance(found, JobActionAdmin) else None


def count_changed(counts: OutcomeCounts) -> int:
    """Return the number of jobs that the action changed. Only outcomes that change a job have a `log` text."""
    return sum(number for done, number in counts.values() if done.log)


def _batches(ids: Sequence[int]) -> Iterator[Sequence[int]]:
    return (ids[start : start + JOBS_PER_TRANSACTION] for start in range(0, len(ids), JOBS_PER_TRANSACTION))


# --- Describe the search and filters that selected the jobs of a bulk action, for its confirmation page -----

LABELS: Final[dict[str, Text]] = {
    "q": _("Search"),
    "state": _("State"),
    "task": _("Task"),
    "queue": _("Queue"),
    "exception": _("Exception"),
    "worker": _("Worker"),
    "since": _("From"),
    "until": _("To"),
    "error_group": _("Error group"),
    "key": _("Key"),
}
NOT_FILTERS: Final = frozenset({"o", "p", "all", "e", "_facets", "cursor", "below"})  # sorting and paging


def criteria(values: Mapping[str, Any]) -> list[tuple[Text, str]]:
    """Return a label and a value for each filter in a list's query parameters. Rarer filters keep their parameter name."""
    return [
        (LABELS.get(name) or formatting.printable(name), formatting.printable(value))
        for name, value in values.items()
        if value and name not in NOT_FILTERS
    ]
