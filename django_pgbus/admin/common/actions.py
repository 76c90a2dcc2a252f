"""
Admin actions on jobs. Each one requires a POST, is confirmed on a page that shows the job count, and is logged.

An action appears in the change list's action menu and as a button on a job's detail page. Both lead to the same
confirmation page. One request processes at most `LIMIT` jobs, in transactions of `BATCH` jobs. Each transaction also
writes its admin log entries, so the log always matches the changes. Larger selections are processed over several
requests (see `progress.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from django.contrib import messages
from django.contrib.admin.helpers import ACTION_CHECKBOX_NAME
from django.contrib.admin.models import CHANGE, LogEntry
from django.contrib.admin.utils import quote, unquote
from django.core.exceptions import PermissionDenied
from django.db import transaction
from django.db.models import QuerySet
from django.http import HttpRequest, HttpResponse, HttpResponseNotAllowed, HttpResponseRedirect
from django.urls import URLPattern, path
from django.utils.translation import gettext

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin, within_bounds
from django_pgbus.admin.common.params import parsed_moment
from django_pgbus.admin.common.progress import Progress, counted, log_together
from django_pgbus.conf import database
from django_pgbus.diagnostics.job_status import Text
from django_pgbus.postgres import retrying
from django_pgbus.queues import stats
from django_pgbus.queues.stats import LIMIT

BATCH: Final = 1_000
LISTED: Final = 20
SEEN: Final = "seen"  # The form field that holds the time at which the confirmation page was rendered.


@dataclass(frozen=True, slots=True)
class Done:
    """
    The jobs for which an admin action had the same outcome.

    `log` is the text of the admin log entry, and is empty if the jobs were not changed. `message` takes a job count and
    returns the message for the operator, which is shown at `level`. Outcomes with the same `log` and `variant` are
    reported in one message.
    """

    ids: frozenset[int]
    log: str
    tell: Callable[[int], str]
    level: int = messages.SUCCESS
    why: str = ""


Told = dict[tuple[str, str], tuple[Done, int]]  # Maps (log, variant) to an outcome and its job count.


@dataclass(frozen=True, slots=True, kw_only=True)
class Decision:
    """
    An admin action on jobs.

    `question` and `button` take the job count and return the texts of the confirmation page. `carry_out` takes the job
    ids and the time at which that page was rendered, and returns the outcomes. `applies_to` returns whether the action
    makes sense for a row; if not, the row's page has no button for it.
    """

    name: str
    permission: str
    label: Text
    action: Text
    question: Callable[[int], str]
    button: Callable[[int], str]
    warning: Text
    carry_out: Callable[[Sequence[int], datetime | None], list[Done]]
    destroys: bool = False
    fits: Callable[[Any], bool] = lambda row: True

    def as_action(self) -> Callable[..., Any]:
        """Return a function that can be listed in `ModelAdmin.actions`."""

        def act(admin: DecidingAdmin, request: HttpRequest, queryset: QuerySet[Any]) -> HttpResponse | None:
            return admin.decide_on_list(request, self, queryset)

        act.__name__ = self.name
        act.short_description = self.action  # type: ignore[attr-defined]
        act.allowed_permissions = (self.name,)  # type: ignore[attr-defined]
        return act


class DecidingAdmin(PgbusAdmin):
    """An admin page with actions on its jobs. Each action needs a `has_<name>_permission` method."""

    decisions: tuple[Decision, ...] = ()
    seen_by = "enqueued_at"  # Actions skip rows in which this timestamp is later than the confirmation page.

    def may(self, request: HttpRequest, decision: Decision) -> bool:
        """Return whether the user has both the view permission and the action's permission."""
        user: Any = request.user
        return self.has_view_permission(request) and user.has_perm(decision.permission)

    def whereabouts(self, request: HttpRequest, pk: Any) -> str:
        """Return the URL of the page that currently shows the row, or "" if the user cannot view one."""
        return ""

    def get_urls(self) -> list[URLPattern]:
        """Add a confirmation URL for each action to Django's URLs."""
        return [
            path(
                f"<path:object_id>/{decision.name}/",
                self.admin_site.admin_view(self._view(decision)),
                name=f"pgbus_{self.opts.model_name}_{decision.name}",
            )
            for decision in self.decisions
        ] + super().get_urls()

    def buttons(self, request: HttpRequest, pk: Any, row: Any) -> list[dict[str, Any]]:
        """Return a button for each action that applies to the row and that the user may run."""
        return [
            {
                "label": decision.label,
                "url": self.url(decision.name, quote(pk)),
                "destroys": decision.destroys,
            }
            for decision in self.decisions
            if self.may(request, decision) and decision.fits(row)
        ]

    # --- change list --------------------------------------------------------------------------------------

    def decide_on_list(self, request: HttpRequest, decision: Decision, queryset: QuerySet[Any]) -> HttpResponse | None:
        """Show the confirmation page or, once confirmed, run the action on the rows that existed at that time."""
        if not self.may(request, decision):
            raise PermissionDenied
        across = request.POST.get("select_across") == "1"
        if request.POST.get("post") == "yes":
            seen = parsed_moment(request.POST.get(SEEN, ""))
            if seen is not None:
                queryset = queryset.filter(**{f"{self.seen_by}__lte": seen})
            if across and (progress := Progress.of(request.POST)):
                return self._next_part(request, decision, queryset, progress, seen)
            ids = list(queryset.values_list("pk", flat=True)[:LIMIT])
            self.tell(request, self.carry_out(request, decision, ids, seen))
            return None
        found = list(queryset[: LISTED + 1])
        number, about = len(found), False
        if len(found) > LISTED:
            number, about = counted(self.get_paginator(request, queryset, LISTED))
        chosen = [(ACTION_CHECKBOX_NAME, pk) for pk in ([0] if across else queryset.values_list("pk", flat=True))]
        parts = Progress(total=number, about=about).hidden() if across and number > LIMIT else []
        return self._ask(
            request,
            decision,
            found[:LISTED],
            number,
            about=about,
            hidden=[*chosen, ("action", decision.name), ("select_across", int(across)), *parts],
            back=request.get_full_path(),
        )

    def _next_part(
        self,
        request: HttpRequest,
        decision: Decision,
        queryset: QuerySet[Any],
        progress: Progress,
        seen: datetime | None,
    ) -> HttpResponse:
        """Run the action on the next `LIMIT` rows in id order, and render the progress page."""
        rest = queryset.filter(pk__gt=progress.after).order_by("pk")
        ids = list(rest.values_list("pk", flat=True)[:LIMIT])
        done = changed(self.carry_out(request, decision, ids, seen, together=True))
        progress = progress.and_then(ids, done, over=len(ids) < LIMIT)
        context = {
            "title": decision.label,
            "crumb": decision.label,
            "progress": progress,
            "seen": seen.isoformat() if seen else "",
            "hidden": [
                (ACTION_CHECKBOX_NAME, 0),
                ("action", decision.name),
                ("select_across", 1),
                *([(SEEN, seen.isoformat())] if seen else []),
                *progress.hidden(),
            ],
            "back": request.get_full_path(),
        }
        return self.page(request, "progress.html", context)

    # --- detail page --------------------------------------------------------------------------------------

    def _view(self, decision: Decision) -> Callable[..., HttpResponse]:
        def view(request: HttpRequest, object_id: str) -> HttpResponse:
            return self._decide_on_one(request, decision, object_id)

        return view

    @within_bounds
    def _decide_on_one(self, request: HttpRequest, decision: Decision, object_id: str) -> HttpResponse:
        if not self.may(request, decision):
            raise PermissionDenied
        obj = self.get_object(request, unquote(object_id))
        if obj is None:
            missing: HttpResponse = self._get_obj_does_not_exist_redirect(request, self.opts, object_id)  # type: ignore[attr-defined]
            return missing
        match request.method:
            case "POST" if request.POST.get("post") == "yes":
                seen = parsed_moment(request.POST.get(SEEN, ""))
                self.tell(request, self.carry_out(request, decision, [obj.pk], seen))
                return HttpResponseRedirect(self.whereabouts(request, obj.pk) or self.url("changelist"))
            case "GET" | "HEAD" | "POST":
                back = self.url("change", quote(obj.pk))
                return self._ask(request, decision, [obj], 1, hidden=[], back=back)
        return HttpResponseNotAllowed(["GET", "HEAD", "POST"])

    # --- shared by both pages -----------------------------------------------------------------------------

    def _ask(
        self,
        request: HttpRequest,
        decision: Decision,
        rows: Sequence[Any],
        number: int,
        *,
        about: bool = False,
        hidden: list[tuple[str, Any]],
        back: str,
    ) -> HttpResponse:
        self.furnish(rows)
        context = {
            "title": decision.question(number),
            "crumb": decision.label,
            "warning": decision.warning,
            "button": decision.button(number),
            "destroys": decision.destroys,
            "rows": rows,
            "not_listed": formatting.number(number - len(rows)) if number > len(rows) else "",
            "part": formatting.number(LIMIT) if number > LIMIT else "",
            "about": about,
            "hidden": [*hidden, (SEEN, stats.pauses().now.isoformat())],
            "back": back,
        }
        return self.page(request, "confirm.html", context)

    def carry_out(
        self,
        request: HttpRequest,
        decision: Decision,
        ids: Sequence[int],
        seen: datetime | None,
        *,
        together: bool = False,
    ) -> Told:
        """
        Run the action in transactions of `BATCH` jobs, and return the job count for each outcome.

        The admin log gets one entry per job. With `together`, it gets one entry per transaction that lists all ids.
        """
        told: Told = {}
        for batch in _batches(ids):
            for done in retrying(lambda: self._transaction(request, decision, batch, seen, together=together)):  # noqa: B023
                as_one = (done.log, done.why)
                told[as_one] = (done, told.get(as_one, (done, 0))[1] + len(done.ids))
        return told

    def tell(self, request: HttpRequest, told: Told) -> None:
        """Show the user one message per outcome, with its job count."""
        for done, number in told.values():
            if number:
                self.message_user(request, done.tell(number), done.level)
        if not any(number for _, number in told.values()):
            self.message_user(
                request, gettext("Nothing was changed. The selected jobs are no longer in this list."), messages.WARNING
            )

    def _transaction(
        self, request: HttpRequest, decision: Decision, ids: Sequence[int], seen: datetime | None, *, together: bool
    ) -> list[Done]:
        with transaction.atomic(using=database()):
            rows = {row.pk: row for row in self.get_queryset(request).filter(pk__in=ids).only("pk", "task")}
            outcomes = decision.carry_out(ids, seen)
            for done in outcomes:
                logged = [rows[pk] for pk in sorted(done.ids) if pk in rows] if done.log else []
                if logged and together:
                    log_together(request, logged, done.log)
                elif logged:
                    LogEntry.objects.log_actions(request.user.pk, logged, CHANGE, done.log)  # type: ignore[arg-type]
            return outcomes


def changed(told: Told) -> int:
    """Return the number of jobs that the action changed. Only changed jobs have a log text."""
    return sum(number for done, number in told.values() if done.log)


def _batches(ids: Sequence[int]) -> Iterator[Sequence[int]]:
    return (ids[start : start + BATCH] for start in range(0, len(ids), BATCH))
