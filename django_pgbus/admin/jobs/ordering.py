"""The orders in which the job list shows the jobs of one state. Each needs an index, so it allows only a few filters."""

from __future__ import annotations

from typing import Any, Final

from django.db.models import F
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.jobs.labels import TABLES
from django_pgbus.admin.jobs.search_form import FINISHED, JobSearch
from django_pgbus.conf import database
from django_pgbus.jobs import constraints
from django_pgbus.postgres.values import first_missing
from django_pgbus.queues import stats
from django_pgbus.reporting.filters import JobFilter
from django_pgbus.reporting.job_status import Text

DUE_FIRST: Final = _("Next due first.")
KEY_ORDER: Final = (
    _("In the order in which they get the key."),
    (F("due_at").asc(nulls_first=True), "-priority", "id"),
)
DEAD_ORDER: Final = (_("Latest failure first."), ("-died_at", "-id"))
# Maps a state and the other filters that are set to a description of the order and its columns.
ORDERS: Final[dict[tuple[str, ...], tuple[Text, tuple[Any, ...]]]] = {
    ("dead",): DEAD_ORDER,
    ("dead", "queue"): DEAD_ORDER,
    (FINISHED,): (_("Most recently finished first."), ("-finished_at", "-id")),
    ("parked",): (_("Longest wait first."), ("parked_at", "id")),
    ("parked", "key"): KEY_ORDER,
    ("parked", "key", "waits_for"): KEY_ORDER,
}


def ordered_ids(search: JobSearch, wanted: JobFilter, offset: int, limit: int) -> tuple[Text, list[int]]:
    """Return a description of the order and one page of ids. The description is empty if the search has no such order."""
    filters = {name: getattr(wanted, name, "") for name in sorted(search.values.keys() - {"state"})}
    asked = (search.values.get("state", ""), *filters)
    if first_missing(wanted.queue + wanted.reason + wanted.waits_for) is not None:
        return "", []
    if asked in {("delayed",), ("delayed", "queue")}:
        return DUE_FIRST, stats.ids_by_due_time(offset, limit, queue=wanted.queue or None)
    if asked == ("delayed", "reason") and "," not in wanted.reason:
        return DUE_FIRST, stats.soonest_ids(wanted.reason)[offset : offset + limit]
    if asked not in ORDERS:
        return "", []
    description, columns = ORDERS[asked]
    kinds = {"waits_for__in": constraints.waits()} if wanted.key else {}  # The index on keys starts with this column.
    rows = TABLES[wanted.states[0]]._default_manager.using(database()).filter(**filters, **kinds).order_by(*columns)
    return description, list(rows.values_list("pk", flat=True)[offset : offset + limit])
