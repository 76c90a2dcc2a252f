"""The section of a job's page that lists the concurrency slots and uniqueness keys that it holds or waits for."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from typing import Any, Final

from django.contrib.admin.utils import quote
from django.db.models import OuterRef, Subquery
from django.http import HttpRequest
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.admin.jobs import labels as job_labels
from django_pgbus.conf import database
from django_pgbus.limits import secret_keys
from django_pgbus.limits.concurrency.models import Semaphore, Slot
from django_pgbus.limits.uniqueness.models import UniquenessKey
from django_pgbus.queues.models import BlockedExecution, Message

MAX_LISTED_LOCKS: Final = 20  # The most concurrency slots, and the most uniqueness keys, that a job's page lists.
UNTIL_FINISHED: Final = UniquenessKey.Strategy.UNTIL_FINISHED


def lock_rows(page: PgbusAdmin, request: HttpRequest, job: Any) -> list[dict[str, Any]]:
    """Return rows for the locks that a job holds or waits for, limited to the kinds that the user may view."""
    kinds = {"pgbus.view_semaphore": _slots, "pgbus.view_uniquenesskey": _keys}
    return [
        row
        for permission, rows in kinds.items()
        if page.has_all(request, permission)
        for row in rows(page, request, job)
    ]


def _slots(page: PgbusAdmin, request: HttpRequest, job: Any) -> Iterator[dict[str, Any]]:
    """
    Yield a table row for each concurrency slot that the job holds.

    If the job is waiting for a slot, yield a row for each slot of its concurrency key that another job holds.
    """
    waits = isinstance(job, BlockedExecution) and job.waits_for == BlockedExecution.WaitsFor.SEMAPHORE
    # A concurrency slot and the job that holds it each have a lease, which expires unless the worker renews it. Also fetch
    # the job's lease: it expires first, so it reveals an unresponsive worker sooner.
    lease = Message.objects.filter(pk=OuterRef("message_id")).values("leased_until")
    slots = Slot.objects.using(database()).annotate(job_leased_until=Subquery(lease))
    mine = slots.filter(key=job.key).order_by("ordinal") if waits else slots.filter(message_id=job.pk)
    found = list(mine[: MAX_LISTED_LOCKS + 1])
    for slot in found[:MAX_LISTED_LOCKS]:
        text = gettext("Concurrency slot %(number)s") % {"number": formatting.number(slot.ordinal)}
        yield {
            "what": text,
            "key": job_labels.key_name(slot.key, job),
            "key_url": page.link(request, Semaphore, q=job_labels.key_reference(slot.key, job)),
            "holder": str(slot.message_id) if waits else "",
            "holder_url": page.link(request, Message, "change", quote(slot.message_id)) if waits else "",
            "since": formatting.timestamp(slot.taken_at),
            "until": gettext("the dead letter is retried or cancelled")
            if any(stop.job == slot.message_id for stop in job.situation.stopped)
            else _until(slot, job.situation.pauses.now),
        }
    if len(found) > MAX_LISTED_LOCKS:
        yield {
            "what": _("and more"),
            "key_url": page.link(request, Semaphore, q=job_labels.key_reference(job.key, job)),
            "key": job_labels.key_name(job.key, job),
        }


def _until(slot: Any, now: datetime) -> str:
    """Describe until when a concurrency slot is held. If the lease of the job that holds it has expired, say when."""
    if slot.leased_until is None:
        return gettext("reserved until the job runs")
    if slot.job_leased_until is not None and slot.job_leased_until < now:
        text_values = {"time": formatting.clock(slot.job_leased_until), "until": formatting.clock(slot.leased_until)}
        return gettext("unresponsive since %(time)s, held until %(until)s") % text_values
    return gettext("leased until %(time)s") % {"time": formatting.clock(slot.leased_until)}


def _keys(page: PgbusAdmin, request: HttpRequest, job: Any) -> Iterator[dict[str, Any]]:
    """Yield a row for each uniqueness key that the job holds, or for the key that it waits for and who holds that."""
    waits = isinstance(job, BlockedExecution) and job.waits_for == BlockedExecution.WaitsFor.KEY
    keys = UniquenessKey.objects.using(database())
    mine = keys.filter(key=job.key) if waits else keys.filter(message_id=job.pk).exclude(strategy=UNTIL_FINISHED)
    for lock in mine.order_by("key")[:MAX_LISTED_LOCKS]:
        name = job_labels.key_name(lock.key, job)
        if name == lock.key:
            name = formatting.printable(lock.name or lock.key)
        other = waits and lock.strategy != UNTIL_FINISHED
        yield {
            "what": _("Uniqueness key"),
            "key": name,
            "key_url": page.link(request, Semaphore, q=secret_keys.reference(lock.key, name)),
            "holder": (str(lock.message_id) if other else gettext("batch %(id)s") % {"id": lock.message_id})
            if waits
            else "",
            "holder_url": page.link(request, Message, "change", quote(lock.message_id)) if other else "",
            "since": formatting.timestamp(lock.created_at),
            "until": str(lock.get_strategy_display()),
        }
