"""Parked jobs: what each waits for, since when, and what may be decided about it."""

from __future__ import annotations

from typing import Any, Final

from django.contrib import admin
from django.db.models import F, QuerySet
from django.http import HttpRequest
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.text import capfirst
from django.utils.translation import gettext, pgettext_lazy
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting, payloads
from django_pgbus.admin.common.lists import ChoiceFilter, FarQueueFilter, GivenFilter
from django_pgbus.admin.jobs.actions import DISCARD, RUN_NOW
from django_pgbus.admin.jobs.base import BatchFilter, WorkAdmin
from django_pgbus.admin.jobs.pages import WORK
from django_pgbus.concurrency.models import BlockedExecution, Semaphore
from django_pgbus.diagnostics import job_status
from django_pgbus.diagnostics.job_status import Standing
from django_pgbus.tasks.masking import MASK
from django_pgbus.tasks.redaction import secret_keys

MOST_OF_A_KEY: Final = 60  # in the list
IN_LINE: Final = (F("due_at").asc(nulls_first=True), "-priority", "id")  # as they are let in


class WaitsForFilter(ChoiceFilter):
    """A slot, or a uniqueness key."""

    title = _("waits for")
    parameter_name = "waits_for"

    def lookups(self, request: HttpRequest, model_admin: Any) -> list[tuple[str, Any]]:
        """Return the two things a job can wait for."""
        return [(value, capfirst(label)) for value, label in BlockedExecution.WaitsFor.choices]


class KeyFilter(GivenFilter):
    """One key as it is stored; the page of locks leads here."""

    title = _("key")
    parameter_name = "key"

    def lookups(self, request: HttpRequest, model_admin: Any) -> list[tuple[str, str]]:
        """Return the given key, or a mask for the reference to a key with a secret."""
        given = super().lookups(request, model_admin)
        return [(value, label if secret_keys.resolve(value) == value else MASK) for value, label in given]

    def chosen(self, queryset: QuerySet[Any], value: str) -> QuerySet[Any]:
        """Return who waits for the key, found by the index of the line."""
        return queryset.filter(waits_for__in=BlockedExecution.WaitsFor.values, key=secret_keys.resolve(value))


class ParkedAdmin(WorkAdmin):
    """Who waits for a slot or for a uniqueness key."""

    decisions = (RUN_NOW, DISCARD)
    actions = (RUN_NOW.as_action(), DISCARD.as_action())
    heavy = ("payload", "errors")
    reach = "parked_at"
    seen_by = "parked_at"
    list_display = ("job", "task_path", "queue", "state", "key_start", "waited", "due")
    list_filter = (WaitsForFilter, KeyFilter, BatchFilter, FarQueueFilter)
    sortable_by = ("job", "waited")
    fieldsets = (
        WORK,
        (_("Parked"), {"fields": ("what", "key_text", "limited_by", "since", "due", "enqueued")}),
        (
            pgettext_lazy("noun: the execution of a job", "Run"),
            {"fields": ("queue", "priority", "attempts", "delivery")},
        ),
    )

    def has_run_now_permission(self, request: HttpRequest) -> bool:
        """Return whether this person may let jobs run before their time."""
        return self.may(request, RUN_NOW)

    def has_discard_permission(self, request: HttpRequest) -> bool:
        """Return whether this person may discard jobs."""
        return self.may(request, DISCARD)

    def get_ordering(self, request: HttpRequest) -> Any:
        """Return who waits longest first; of one key, who is let in first; of one batch, as everywhere."""
        if "batch" in request.GET:
            return super().get_ordering(request)
        return IN_LINE if {"key", "waits_for"} <= request.GET.keys() else ("parked_at",)

    def standing(self, row: Any) -> Standing:
        """Return what it waits for."""
        return job_status.with_code(job_status.parked(row, row.situation), has_code=row.found_task is not None)

    def finish_page(self, request: HttpRequest, context: dict[str, Any]) -> None:
        """Add the way to the locks."""
        super().finish_page(request, context)
        key = payloads.key_reference(context["original"].key, context["original"].constraints)
        if url := self.link(request, Semaphore, q=key):
            context["pgbus_buttons"] = [{"label": _("Locks"), "url": url}, *context["pgbus_buttons"]]

    @admin.display(description=_("waits for"))
    def what(self, obj: Any) -> str:
        """Return what it waits for."""
        return str(obj.get_waits_for_display())

    @admin.display(description=_("key"))
    def key_start(self, obj: Any) -> SafeString:
        """Return as much of the key as fits the list."""
        return _code(formatting.shortened(payloads.chosen_key(obj.key, obj.constraints), MOST_OF_A_KEY))

    @admin.display(description=_("key"))
    def key_text(self, obj: Any) -> SafeString:
        """Return the key it waits for."""
        return _code(payloads.chosen_key(obj.key, obj.constraints))

    @admin.display(description=_("semaphore"))
    def limited_by(self, obj: Any) -> SafeString | str:
        """Return the key of the semaphore it needs a slot of."""
        return (
            _code(payloads.chosen_key(obj.semaphore, obj.constraints))
            if obj.semaphore
            else self.get_empty_value_display()
        )

    @admin.display(description=_("parked for"), ordering="parked_at")
    def waited(self, obj: Any) -> SafeString:
        """Return for how long it is parked, and since when."""
        return format_html(
            '{}<br><span class="pgbus-quiet">{}</span>',
            formatting.between(obj.parked_at, obj.situation.pauses.now),
            gettext("since %(time)s") % {"time": formatting.clock(obj.parked_at)},
        )

    @admin.display(description=_("parked since"))
    def since(self, obj: Any) -> str:
        """Return since when it is parked, and for how long that is."""
        waited = (obj.situation.pauses.now - obj.parked_at).total_seconds()
        return gettext("%(time)s, for %(age)s") % {
            "time": formatting.moment(obj.parked_at),
            "age": formatting.age(waited),
        }

    @admin.display(description=_("due at"))
    def due(self, obj: Any) -> str:
        """Return when it may be let in, empty for one that may be now."""
        return formatting.clock(obj.due_at) or self.get_empty_value_display()


def _code(text: str) -> SafeString:
    return format_html('<code class="pgbus-key">{}</code>', text)
