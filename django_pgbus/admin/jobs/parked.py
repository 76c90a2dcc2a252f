"""The admin page for parked jobs, which are waiting for a concurrency slot or a uniqueness key."""

from __future__ import annotations

from typing import Any, Final

from django.contrib import admin
from django.db.models import BooleanField, F, Func, QuerySet, Subquery
from django.http import HttpRequest
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.text import capfirst
from django.utils.translation import gettext, pgettext_lazy
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.limits import MAX_SCANNED_ROWS
from django_pgbus.admin.common.lists import ChoiceFilter, LinkedValueFilter, UnindexedQueueFilter
from django_pgbus.admin.jobs import labels as job_labels
from django_pgbus.admin.jobs.actions import DISCARD, RUN_NOW
from django_pgbus.admin.jobs.base import BaseJobAdmin
from django_pgbus.admin.jobs.event_copies import parse_event_id
from django_pgbus.admin.jobs.list_base import BatchFilter
from django_pgbus.admin.jobs.pages import TASK_FIELDSET
from django_pgbus.jobs import constraints
from django_pgbus.limits import secret_keys
from django_pgbus.limits.concurrency.models import Semaphore
from django_pgbus.queues.models import BlockedExecution
from django_pgbus.reporting import job_status, keys
from django_pgbus.reporting.job_status import DisplayStatus
from django_pgbus.tasks.masking import MASK

MAX_SAMPLED_JOBS: Final = 50  # How many jobs of a key are read to tell whether the key contains a secret.
# The order in which waiting jobs are moved to their queue when a slot or key becomes free.
PROMOTION_ORDER: Final = (F("due_at").asc(nulls_first=True), "-priority", "id")


class WaitsForFilter(ChoiceFilter):
    """Filter by what a job waits for."""

    title = _("reason for waiting")
    parameter_name = "waits_for"

    def lookups(self, request: HttpRequest, model_admin: Any) -> list[tuple[str, Any]]:
        """Return the things a job can wait for."""
        return [(value, capfirst(_awaited(value))) for value in constraints.waits()]

    def queryset(self, request: HttpRequest, queryset: QuerySet[Any]) -> QuerySet[Any]:
        """
        Return the jobs that wait for the chosen kind. Select them by id, unless there are too many to sort.

        PostgreSQL would otherwise read the table in the list's order until the page is full. That reads every row if the
        few jobs of this kind were parked last.
        """
        if self.value() is None or request.GET.get("key"):
            return super().queryset(request, queryset)
        matching = queryset.filter(waits_for=self.value())
        ids = matching.order_by("key").values("pk")[: MAX_SCANNED_ROWS + 1]
        if ids.count() > MAX_SCANNED_ROWS:
            return matching
        among = Func(
            F("pk"),
            Subquery(ids),
            template="(%(expressions)s))",
            arg_joiner=" = ANY (ARRAY",
            output_field=BooleanField(),
        )
        return queryset.filter(among)


class KeyFilter(LinkedValueFilter):
    """Show only the jobs that wait for one key. The locks page links to this filter."""

    title = _("key")
    parameter_name = "key"

    def lookups(self, request: HttpRequest, model_admin: Any) -> list[tuple[str, str]]:
        """Return the key from the URL as the only choice. Its label is masked if the key contains a secret."""
        given = super().lookups(request, model_admin)
        return [(value, label if secret_keys.resolve(value) == value else MASK) for value, label in given]

    def chosen(self, queryset: QuerySet[Any], value: str) -> QuerySet[Any]:
        """Return the jobs that wait for the key. The `waits_for` condition lets PostgreSQL use the index."""
        key, kinds = secret_keys.resolve(value), constraints.waits()
        waiting = queryset.filter(waits_for__in=kinds, key=key)
        if key != value:
            return waiting
        names = keys.names_of(list(waiting.order_by().values_list("pk", flat=True)[:MAX_SAMPLED_JOBS]))
        return waiting.none() if keys.confirms_guess(value, names.get(key, "")) else waiting


class ParkedAdmin(BaseJobAdmin):
    """The admin page for jobs that wait for a slot or a uniqueness key."""

    job_actions = (RUN_NOW, DISCARD)
    heavy = ("payload", "errors")
    reach = "parked_at"
    arrival_field = "parked_at"
    listed_states = ("parked",)
    list_display = ("job", "task_and_arguments", "queue_link", "state", "key_start", "waited", "due")
    list_filter = (WaitsForFilter, KeyFilter, BatchFilter, UnindexedQueueFilter)
    sortable_by = ("job", "waited")
    fieldsets = (
        TASK_FIELDSET,
        (_("Parked"), {"fields": ("what", "key_text", "limited_by", "since", "due", "enqueued")}),
        (
            pgettext_lazy("noun: the execution of a job", "Run"),
            {"fields": ("queue", "priority", "attempts", "delivery")},
        ),
    )

    def searches_text(self, term: str) -> bool:
        """Return whether the search has no index. In this table, that includes a search for an event id."""
        return super().searches_text(term) or parse_event_id(term) is not None

    def get_ordering(self, request: HttpRequest) -> Any:
        """
        Return the ordering: by default, the job that has waited longest comes first.

        When filtering by key, list the jobs in the order they will get that key. When filtering by batch, list the newest
        first.
        """
        if "batch" in request.GET:
            return super().get_ordering(request)
        return PROMOTION_ORDER if {"key", "waits_for"} <= request.GET.keys() else ("parked_at",)

    def standing(self, row: Any) -> DisplayStatus:
        """Return the status of a job that waits for a concurrency slot or a uniqueness key."""
        return job_status.flag_missing_task(
            job_status.describe_parked(row, row.situation), has_code=row.code.importable
        )

    def extend_detail_context(self, request: HttpRequest, context: dict[str, Any]) -> None:
        """Add a button that opens the locks page for the job's key."""
        super().extend_detail_context(request, context)
        key = job_labels.key_reference(context["original"].key, context["original"])
        if url := self.link(request, Semaphore, q=key):
            context["pgbus_buttons"] = [{"label": _("Locks"), "url": url}, *context["pgbus_buttons"]]

    @admin.display(description=_("waits for"))
    def what(self, obj: Any) -> str:
        """Return what the job waits for."""
        return _awaited(obj.waits_for)

    @admin.display(description=_("key"))
    def key_start(self, obj: Any) -> SafeString:
        """Return the key, shortened to fit the list."""
        return _code(job_labels.key(obj))

    @admin.display(description=_("key"))
    def key_text(self, obj: Any) -> SafeString:
        """Return the full key that the job waits for."""
        return _code(job_labels.key_name(obj.key, obj))

    @admin.display(description=_("semaphore"))
    def limited_by(self, obj: Any) -> SafeString | str:
        """Return the concurrency key for which the job needs a slot."""
        return _code(job_labels.key_name(obj.semaphore, obj)) if obj.semaphore else self.get_empty_value_display()

    @admin.display(description=_("parked for"), ordering="parked_at")
    def waited(self, obj: Any) -> SafeString:
        """Return how long the job has waited for its slot or key, with the start time below."""
        return format_html(
            '{}<br><span class="pgbus-quiet">{}</span>',
            formatting.between(obj.parked_at, obj.situation.pauses.now),
            gettext("since %(time)s") % {"time": formatting.clock(obj.parked_at)},
        )

    @admin.display(description=_("parked since"))
    def since(self, obj: Any) -> str:
        """Return when the job began to wait for its slot or key, and how long ago that was."""
        return job_labels.since(obj.parked_at, obj.situation.pauses.now)

    @admin.display(description=_("due at"))
    def due(self, obj: Any) -> str:
        """Return the earliest time at which the job may be moved to its queue, if it has one."""
        if obj.situation.waits_without_timeout(obj):
            return gettext("no timeout")
        return formatting.clock(obj.due_at) or self.get_empty_value_display()


def _awaited(waits_for: str) -> str:
    labels = dict(BlockedExecution.WaitsFor.choices)
    return str(labels.get(waits_for) or constraints.texts_for(waits_for).title or waits_for)


def _code(text: str) -> SafeString:
    return format_html('<code class="pgbus-key">{}</code>', text)
