"""The state of a schedule, and the filters of the list."""

from __future__ import annotations

from datetime import timedelta
from typing import Any, Final

from django.db.models import Case, CharField, Count, Q, QuerySet, Value, When
from django.db.models.expressions import RawSQL
from django.db.models.functions import Now
from django.db.models.lookups import Exact
from django.http import HttpRequest
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.text import capfirst
from django.utils.translation import gettext_lazy as _
from django.utils.translation import pgettext_lazy

from django_pgbus.admin.common.lists import ChoiceFilter
from django_pgbus.conf import database
from django_pgbus.schedules import stats_sql
from django_pgbus.schedules.models import Schedule

LATE_AFTER: Final = timedelta(minutes=1)
ENABLED: Final = Q(paused_at__isnull=True, removed_at__isnull=True)

_STORED_STATE: Final = RawSQL(stats_sql.STATE, (), output_field=CharField())  # noqa: S611
# The admin shows an active schedule as "late" if it is overdue. Now() is the database's clock.
STATE: Final = Case(
    When(Exact(_STORED_STATE, "active"), next_slot__lt=Now() - LATE_AFTER, then=Value("late")),
    default=_STORED_STATE,
)
# The label of each state, and the CSS class that colours it.
STATES: Final = {
    "active": (pgettext_lazy("schedule", "active"), "ready"),
    "paused": (pgettext_lazy("schedule", "paused"), "waiting"),
    "failing": (pgettext_lazy("schedule", "failing"), "lost"),
    "late": (pgettext_lazy("schedule", "late"), "lost"),
    "removed": (pgettext_lazy("schedule", "removed from the code"), "stopped"),
}
SOURCES: Final = {"code": _("Declared in code"), "runtime": _("Created at run time")}


def shown_state(state: str) -> SafeString:
    """Return a state's label with its colour."""
    label, kind = STATES[state]
    return format_html('<span class="pgbus-state pgbus-{}">{}</span>', kind, label)


def count_problems() -> dict[str, int]:
    """Return the numbers of failing and of late schedules."""
    enabled = Schedule.objects.using(database()).filter(ENABLED).alias(state=STATE)
    return enabled.aggregate(failing=Count("pk", filter=Q(state="failing")), late=Count("pk", filter=Q(state="late")))


class StateFilter(ChoiceFilter):
    """Filters by the `state` annotation."""

    title = _("state")
    parameter_name = "state"

    def lookups(self, request: HttpRequest, model_admin: Any) -> list[tuple[str, Any]]:
        """Return every state."""
        return [(state, capfirst(label)) for state, (label, _kind) in STATES.items()]


class SourceFilter(ChoiceFilter):
    """Separates schedules in code from those created at run time."""

    title = _("source")
    parameter_name = "source"

    def lookups(self, request: HttpRequest, model_admin: Any) -> list[tuple[str, Any]]:
        """Return both sources."""
        return list(SOURCES.items())

    def chosen(self, queryset: QuerySet[Any], value: str) -> QuerySet[Any]:
        """Return the schedules from this source."""
        return queryset.filter(declared_by__isnull=value == "runtime") if value in SOURCES else queryset.none()
