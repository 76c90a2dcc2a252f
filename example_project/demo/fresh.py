"""Reset the shop before each demo, so that the demo can be repeated."""

from __future__ import annotations

import shutil
from datetime import timedelta
from pathlib import Path

from django.conf import settings
from django.contrib.auth import get_user_model
from django.db import transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Now
from shop.carrier import KEY_PREFIX
from shop.importing import TITLE
from shop.models import (
    AuditEntry,
    Cancellation,
    Customer,
    DayTotal,
    Export,
    Order,
    Payment,
    Receipt,
    Run,
    SalesDay,
    StockMovement,
    Welcome,
)
from shop.streams import ledger

from demo.jobs import SHOP
from django_pgbus.conf import get_settings
from django_pgbus.models import (
    Archived,
    Batch,
    BatchCount,
    BlockedExecution,
    Compensation,
    DeadLetter,
    Delayed,
    EventCount,
    Message,
    ProcessedEvent,
    Semaphore,
    Slot,
    StoredStep,
    StreamLog,
    UniquenessKey,
    Worker,
    WorkflowMessage,
    WorkflowWait,
)
from django_pgbus.streams import logs

ADMIN = "admin"
SHOP_MODELS = (
    Export,
    Run,
    AuditEntry,
    DayTotal,
    SalesDay,
    StockMovement,
    Welcome,
    Cancellation,
    Receipt,
    Payment,
    Order,
    Customer,
)
TOPICS = "orders."


def empty_shop() -> None:
    """
    Delete all of the shop's data: its rows, jobs, workflow steps, event deliveries, batches, ledger and emails.

    Concurrency slots and uniqueness keys are deleted too. No worker may be running.
    """
    with transaction.atomic():
        for shop_model in SHOP_MODELS:
            shop_model.objects.all().delete()
        _delete_workflows()
        for job_model in (Message, Delayed, BlockedExecution):
            jobs = job_model.objects.filter(task__startswith=SHOP)
            for held in (Slot, UniquenessKey):
                held.objects.filter(message_id__in=jobs.values("id")).delete()
            jobs.delete()
        for ended_model in (Archived, DeadLetter):
            ended_model.objects.filter(task__startswith=SHOP).delete()
        ProcessedEvent.objects.filter(handler__startswith=SHOP).delete()
        EventCount.objects.filter(Q(name__startswith=SHOP) | Q(name__startswith=TOPICS)).delete()
        _delete_batches(Batch.objects.filter(description__startswith=TITLE))
        Semaphore.objects.exclude(key__in=Slot.objects.values("key")).delete()
        StreamLog.objects.filter(name=ledger.name).delete()  # Also deletes the stream's consumer groups.
        logs.drop_orphaned_tables()  # Drops the deleted stream's entries.
        ledger.ensure()
    shutil.rmtree(Path(settings.SHOP_MAIL_FOLDER), ignore_errors=True)


def _delete_workflows() -> None:
    """Delete the steps and waits of the shop's jobs, their unread messages and the batches of their children."""
    WorkflowMessage.objects.filter(key__startswith=KEY_PREFIX).delete()
    for job_model in (Message, Delayed, BlockedExecution, Archived, DeadLetter):
        ids = job_model.objects.filter(task__startswith=SHOP).values("id")
        steps = StoredStep.objects.filter(job_id__in=ids)
        _delete_batches(Batch.objects.filter(id__in=steps.values("batch_id")))
        steps.delete()
        WorkflowWait.objects.filter(job_id__in=ids).delete()
        Compensation.objects.filter(job_id__in=ids).delete()


def _delete_batches(batches: QuerySet[Batch]) -> None:
    BatchCount.objects.filter(batch_id__in=batches.values("id")).delete()
    batches.delete()


def active_workers() -> list[Worker]:
    """Return the workers that have sent a heartbeat within the last `VISIBILITY_TIMEOUT` seconds."""
    lease = timedelta(seconds=get_settings().VISIBILITY_TIMEOUT)
    return list(Worker.objects.filter(beat_at__gte=Now() - lease))


def ensure_admin() -> bool:
    """Create the user `admin` if it is missing. Return whether its password is `admin`."""
    user, is_new = get_user_model().objects.get_or_create(
        username=ADMIN, defaults={"is_staff": True, "is_superuser": True}
    )
    if is_new:
        user.set_password(ADMIN)
        user.save()
    return bool(user.check_password(ADMIN))
