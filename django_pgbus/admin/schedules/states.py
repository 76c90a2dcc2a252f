"""The state of a schedule, the filters of the list, and what became of a schedule's last run."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Final

from django.db.models import Case, CharField, Q, QuerySet, Value, When
from django.db.models.expressions import RawSQL
from django.db.models.functions import Now
from django.db.models.lookups import Exact
from django.http import HttpRequest
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.text import capfirst
from django.utils.translation import gettext, pgettext_lazy
from django.utils.translation import gettext as singular
from django.utils.translation import gettext_lazy as _
from django.utils.translation import gettext_lazy as singular_lazy

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.admin.common.lists import ChoiceFilter
from django_pgbus.admin.jobs.labels import MODELS_BY_STATE
from django_pgbus.schedules import sql
from django_pgbus.schedules.missed import Skip, read_skips
from django_pgbus.schedules.models import Schedule
from django_pgbus.schedules.stats import LATE_AFTER
from django_pgbus.storage.jobs import stats

ENABLED: Final = Q(paused_at__isnull=True, removed_at__isnull=True)
STATES_WITHOUT_NEXT_RUN: Final = {"paused", "removed"}

_STORED_STATE: Final = RawSQL(sql.STATE, (), output_field=CharField())  # noqa: S611
# The admin shows an active schedule as "late" if it is overdue. Now() is the database's clock.
STATE: Final = Case(
    When(Exact(_STORED_STATE, "active"), next_slot__lt=Now() - LATE_AFTER, then=Value("late")),
    default=_STORED_STATE,
)
# The label of each state, and the CSS class of its colour.
STATES: Final = {
    "active": (pgettext_lazy("schedule", "active"), "ready"),
    "paused": (pgettext_lazy("schedule", "paused"), "waiting"),
    "failing": (pgettext_lazy("schedule", "failing"), "lost"),
    "late": (pgettext_lazy("schedule", "late"), "lost"),
    "removed": (pgettext_lazy("schedule", "removed from the code"), "stopped"),
}
SOURCES: Final = {"code": _("Declared in code"), "runtime": _("Created at run time")}


def shown_state(state: str) -> SafeString:
    """Return the coloured label that the list, a schedule's page and "Next 24 hours" share."""
    label, css_class = STATES[state]
    return format_html('<span class="pgbus-state pgbus-{}">{}</span>', css_class, label)


class StateFilter(ChoiceFilter):
    """Filters by the `state` annotation."""

    title = _("state")
    parameter_name = "state"

    def lookups(self, request: HttpRequest, model_admin: Any) -> list[tuple[str, Any]]:
        """Offer the values of `?state=`."""
        return [(state, capfirst(label)) for state, (label, _css_class) in STATES.items()]


class SourceFilter(ChoiceFilter):
    """Separates schedules in code from those created at run time."""

    title = _("source")
    parameter_name = "source"

    def lookups(self, request: HttpRequest, model_admin: Any) -> list[tuple[str, Any]]:
        """Offer the values of `?source=`."""
        return list(SOURCES.items())

    def filter_by(self, queryset: QuerySet[Any], value: str) -> QuerySet[Any]:
        """Filter the list. An unknown value from an edited URL matches nothing."""
        if value == "code":
            return queryset.filter(declared_by__isnull=False)
        if value == "runtime":
            return queryset.filter(declared_by__isnull=True)
        return queryset.none()


# --- What became of a schedule's last scheduled run, and why runs were skipped ------------------------------

SKIP_REASONS: Final = {
    "missed": _("No worker enqueued it in time."),
    "overlap": _("The previous job was unfinished."),
    "not_unique": _("Another job held the uniqueness key."),
    "concurrency_limit": _("The concurrency limit was reached."),
}
JOB_STATES: Final = {
    "ready": (singular_lazy("ready"), "running"),
    "running": (singular_lazy("running"), "running"),
    "delayed": (singular_lazy("delayed"), "planned"),
    "parked": (singular_lazy("parked"), "waiting"),
    "succeeded": (singular_lazy("succeeded"), "ready"),
    "skipped": (singular_lazy("skipped"), "stopped"),
    "discarded": (_("discarded"), "stopped"),
    "dead": (singular_lazy("dead letter"), "lost"),
}


class JobLinks:
    """The states of some jobs, read in one query, and links to them."""

    def __init__(self, admin: PgbusAdmin, request: HttpRequest, ids: Iterable[int | None]) -> None:
        self._admin = admin
        self._request = request
        jobs = stats.jobs([id for id in ids if isinstance(id, int)])
        self._states = {job.id: job.state for job in jobs}

    def shown(self, id: int | None) -> SafeString | str:
        """Return a job's state and id. The id is a link if the user may see the job."""
        # There is no job, as for a schedule that has never run, or a run that was skipped without a job in its way.
        if not isinstance(id, int):
            return formatting.EMPTY_VALUE
        name = gettext("Job %(id)s") % {"id": id}
        state = self._states.get(id)
        if state is None:
            return format_html('{} <span class="pgbus-quiet">{}</span>', name, gettext("no longer stored"))
        link = formatting.link(self._admin.url_if_permitted(self._request, MODELS_BY_STATE[state], "change", id), name)
        label, css_class = JOB_STATES[state]
        return format_html(
            '<span class="pgbus-state pgbus-{}">{}</span> <span class="pgbus-quiet">{}</span>', css_class, label, link
        )


def skip_reason(skip: Skip) -> str:
    """Return why scheduled runs were skipped. An unknown reason, stored by a newer pgbus, is shown unchanged."""
    return str(SKIP_REASONS.get(str(skip.reason), skip.reason))


def last_outcome(schedule: Schedule, jobs: JobLinks) -> SafeString | str:
    """Return the schedule's error, or why its last run was skipped, or its last job."""
    template = '<span class="pgbus-state pgbus-{}">{}</span> <span class="pgbus-quiet pgbus-error">{}</span>'
    if schedule.error:
        return format_html(template, "lost", gettext("error"), formatting.error_summary("", schedule.error))
    skips = read_skips(schedule.skips)  # newest first
    if skips and skips[0].after_job_id == schedule.last_job_id:  # No job was enqueued after that skip.
        return format_html(template, "waiting", singular("skipped"), skip_reason(skips[0]))
    return jobs.shown(schedule.last_job_id)
