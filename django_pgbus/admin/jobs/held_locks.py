"""The section of a job's page that lists the concurrency slots and uniqueness keys that it holds."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

from django.http import HttpRequest
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.admin.jobs import labels as job_labels
from django_pgbus.concurrency.models import Semaphore
from django_pgbus.conf import database
from django_pgbus.limits import concurrency_stats
from django_pgbus.operations.reporting.holders import describe_holders
from django_pgbus.tasks import secret_keys
from django_pgbus.uniqueness.models import UniquenessKey

MAX_LISTED_UNIQUENESS_KEYS: Final = 20
# A uniqueness key with this strategy is held by a batch, and its `message_id` is the id of that batch.
BATCH_STRATEGY: Final = UniquenessKey.Strategy.UNTIL_FINISHED


def lock_rows(page: PgbusAdmin, request: HttpRequest, job: Any) -> list[dict[str, Any]]:
    """Return rows for the locks that a job holds, limited to the kinds that the user may view."""
    rows: list[dict[str, Any]] = []
    if page.has_all(request, "pgbus.view_semaphore"):
        rows += _slot_rows(page, request, job)
    if page.has_all(request, "pgbus.view_uniquenesskey"):
        rows += _uniqueness_key_rows(page, request, job)
    return rows


def _slot_rows(page: PgbusAdmin, request: HttpRequest, job: Any) -> Iterator[dict[str, Any]]:
    if concurrency_stats.slot_of(job.pk) is None:  # Most jobs have none, and then one query is enough.
        return
    holder = describe_holders([job.pk], now=job.snapshot).get(job.pk)
    if holder and (slot := holder.slot):
        yield {
            "what": gettext("Concurrency slot %(number)s") % {"number": formatting.number(slot.ordinal)},
            "key": job_labels.key_name(slot.key, job),
            "key_url": page.url_if_permitted(request, Semaphore, q=job_labels.key_reference(slot.key, job)),
            "since": formatting.timestamp(slot.taken_at),
            "until": f"{holder.summary}, {holder.slot_lease}",
        }


def _uniqueness_key_rows(page: PgbusAdmin, request: HttpRequest, job: Any) -> Iterator[dict[str, Any]]:
    locks = UniquenessKey.objects.using(database()).filter(message_id=job.pk).exclude(strategy=BATCH_STRATEGY)
    for lock in locks.order_by("key")[:MAX_LISTED_UNIQUENESS_KEYS]:
        name = job_labels.key_name(lock.key, job)
        if name == lock.key:  # The job's constraints have no text to show for this key, but the lock's row may.
            name = formatting.printable(lock.name or lock.key)
        yield {
            "what": _("Uniqueness key"),
            "key": name,
            "key_url": page.url_if_permitted(request, Semaphore, q=secret_keys.reference(lock.key, name)),
            "since": formatting.timestamp(lock.created_at),
            "until": str(lock.get_strategy_display()),
        }
