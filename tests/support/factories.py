"""
factory-boy factories for the pgbus tables, users and the shop's models.

A factory writes its row directly, so use one to set up a state. To test how a state comes about, and in races, go
through the real code (see `tests/support/queueing.py`). Apart from UUIDs and the current time, all values are deterministic.

This module needs the apps of `tests/settings.py`. Do not import it from a module that a worker process loads.
"""

from __future__ import annotations

import json
import time
import uuid
from datetime import date, timedelta
from decimal import Decimal

from django.conf import settings
from django.contrib.auth.models import Permission
from django.utils import timezone
from factory import (
    Factory,
    LazyAttribute,
    LazyFunction,
    RelatedFactory,
    SelfAttribute,
    Sequence,
    SubFactory,
    post_generation,
)
from factory.django import DjangoModelFactory, Password

from django_pgbus import __version__, models
from django_pgbus.contrib.celery.models import CeleryId
from django_pgbus.events.topics import compiled
from django_pgbus.insights import recording
from django_pgbus.limits.breakers.models import Breaker
from django_pgbus.storage.queues.message import Delivery, Level
from django_pgbus.streams.consumers import Consumer
from django_pgbus.streams.consuming.fence import FENCE_VERSION
from tests.support import rows, stream_rows


def from_now(**duration: float) -> LazyFunction:
    return LazyFunction(lambda: rows.now() + timedelta(**duration))


def ago(**duration: float) -> LazyFunction:
    return LazyFunction(lambda: rows.now() - timedelta(**duration))


def numbered(prefix: str) -> Sequence:
    return Sequence(lambda number: f"{prefix}-{number}")


def missing_job_id() -> Sequence:
    """Declare a unique id that no job has."""
    return Sequence(lambda number: 10**14 + number)


def histogram(seconds: float, count: int) -> list[int]:
    buckets = [0] * recording.BUCKETS
    buckets[recording.bucket(seconds)] = count
    return buckets


# --- jobs and queues ----------------------------------------------------------------------------------


class JobFactory(DjangoModelFactory):
    """The columns that all job tables share. Pass `**rows.event()` for a copy of an event."""

    class Meta:
        abstract = True

    queue = "default"
    task = rows.TASK
    payload = rows.payload(17)


class MessageFactory(JobFactory):
    class Meta:
        model = models.Message


class NoopMessageFactory(MessageFactory):
    task = "tests.storage.jobs.noop"
    payload = "{}"


class RunningMessageFactory(MessageFactory):
    leased_until = from_now(seconds=30)
    claimed_at = ago(seconds=4)
    started = True
    delivery = 1
    attempts = 1
    worker = LazyFunction(uuid.uuid4)


class DelayedFactory(JobFactory):
    class Meta:
        model = models.Delayed

    due_at = from_now(hours=2)
    reason = "scheduled"


class ArchivedFactory(JobFactory):
    class Meta:
        model = models.Archived

    outcome = "succeeded"
    result = json.dumps("order 17")
    attempts = 1
    delivery = 1
    worker = LazyFunction(uuid.uuid4)
    started_at = ago(seconds=2)
    finished_at = ago(seconds=1)


class DeadLetterFactory(JobFactory):
    class Meta:
        model = models.DeadLetter

    reason = "exhausted"
    attempts = 5
    delivery = 5
    errors = LazyFunction(lambda: [rows.error()])
    worker = LazyFunction(uuid.uuid4)
    started_at = ago(seconds=62)
    died_at = ago(seconds=60)


class QueueStateFactory(DjangoModelFactory):
    class Meta:
        model = models.QueueState

    queue = "default"


class LevelFactory(DjangoModelFactory):
    class Meta:
        model = models.Level

    queue = "default"
    priority = 0
    suspect = False


class StoredLogFactory(DjangoModelFactory):
    class Meta:
        model = models.StoredLog

    job_id = missing_job_id()
    attempt = 1
    delivery = SelfAttribute("attempt")
    cut = 0
    updated_at = LazyFunction(rows.now)
    check_at = LazyFunction(rows.now)


class CeleryIdFactory(DjangoModelFactory):
    class Meta:
        model = CeleryId

    task_id = numbered("task")
    job_id = missing_job_id()
    check_at = LazyFunction(rows.now)


class DeliveryFactory(Factory):
    """A worker's claim of a job. It exists only in memory."""

    class Meta:
        model = Delivery

    class Params:
        queue = "default"

    position = 1
    id = 1
    level = LazyAttribute(lambda job: Level(job.queue, 0))
    delivery = 1
    attempts = 1
    task = "t"
    backend = "default"
    payload = rows.payload()
    errors = None
    enqueued_at = LazyFunction(rows.now)
    confirmed_at = LazyFunction(time.monotonic)


class TimedDeliveryFactory(DeliveryFactory):
    """A delivery whose run began after `waited` seconds in the queue. None means that the wait is unknown."""

    class Params:
        waited = 0.0

    confirmed_at = 0.0
    started_at = 1000.0
    ready_at = LazyAttribute(lambda job: None if job.waited is None else 1000.0 - job.waited)


# --- uniqueness and limits ----------------------------------------------------------------------------


class UniquenessKeyFactory(DjangoModelFactory):
    class Meta:
        model = models.UniquenessKey

    key = numbered("key")
    message_id = missing_job_id()
    strategy = "until_executed"
    queue = "default"


class SemaphoreFactory(DjangoModelFactory):
    class Meta:
        model = models.Semaphore

    key = "printer"
    capacity = 1


class SlotFactory(DjangoModelFactory):
    class Meta:
        model = models.Slot

    key = SemaphoreFactory.key
    message_id = missing_job_id()
    ordinal = 1
    duration = 900.0


class LeasedSlotFactory(SlotFactory):
    leased_until = from_now(minutes=14)


class BlockedExecutionFactory(JobFactory):
    """A job that is parked until the semaphore `key` has a free slot."""

    class Meta:
        model = models.BlockedExecution

    waits_for = "semaphore"
    key = SemaphoreFactory.key
    semaphore = SelfAttribute("key")
    constraints = LazyAttribute(lambda job: rows.constraints(limit=job.key))


class RateLimitFactory(DjangoModelFactory):
    class Meta:
        model = models.RateLimit

    key = numbered("rate")


class LimitOverrideFactory(DjangoModelFactory):
    class Meta:
        model = models.LimitOverride

    kind = "semaphore"
    key = SemaphoreFactory.key
    value = 1


class BreakerFactory(DjangoModelFactory):
    class Meta:
        model = Breaker

    key = numbered("breaker")


# --- batches, workflows and schedules -----------------------------------------------------------------


class BatchFactory(DjangoModelFactory):
    class Meta:
        model = models.Batch

    properties = "{}"
    callbacks = "{}"
    total = 0
    succeeded = 0
    failed = 0


class FinishedBatchFactory(BatchFactory):
    succeeded = LazyAttribute(lambda batch: batch.total - batch.failed)
    created_at = ago(minutes=3)
    finished_at = ago(minutes=1)


class BatchCountFactory(DjangoModelFactory):
    class Meta:
        model = models.BatchCount

    class Params:
        batch = SubFactory(BatchFactory)

    batch_id = SelfAttribute("batch.pk")
    added = 0
    succeeded = 0
    failed = 0


class StoredStepFactory(DjangoModelFactory):
    class Meta:
        model = models.StoredStep

    job_id = missing_job_id()
    name = numbered("step")
    kind = "step"
    number = 1
    state = "done"
    atomic = False
    delivery = 1
    started_at = LazyFunction(rows.now)


class ReceiveStepFactory(StoredStepFactory):
    """A step in which the job waits for a message."""

    name = "wait"
    kind = "receive"
    state = "waiting"


class WorkflowWaitFactory(DjangoModelFactory):
    class Meta:
        model = models.WorkflowWait

    job_id = missing_job_id()
    step = ReceiveStepFactory.name
    delivery = 1


class ScheduleFactory(DjangoModelFactory):
    """An hourly schedule whose next slot was due `late` seconds ago."""

    class Meta:
        model = models.Schedule

    class Params:
        late = -3600
        slot = LazyAttribute(lambda schedule: timezone.now() - timedelta(seconds=schedule.late))

    name = numbered("schedule")
    task = "tests.storage.jobs.noop"
    payload = '{"args":[],"kwargs":{}}'
    every = timedelta(hours=1)
    timezone = "UTC"
    next_slot = SelfAttribute("slot")
    due_at = SelfAttribute("slot")


class ScheduleVersionFactory(DjangoModelFactory):
    class Meta:
        model = models.ScheduleVersion

    fingerprint = numbered("version")
    expires_at = from_now(hours=1)


# --- workers and statistics ---------------------------------------------------------------------------


class WorkerFactory(DjangoModelFactory):
    class Meta:
        model = models.Worker

    id = LazyFunction(uuid.uuid4)
    name = "shop-1"
    host = "web-1.example"
    pid = 4711
    version = "0.1.0"
    queues = "*: 10"
    capacity = 10
    running = 3
    state = "running"
    listening = True
    lease = timedelta(seconds=30)


class IdleWorkerFactory(WorkerFactory):
    """A worker of this version with one free thread. It has not reported whether it listens."""

    name = "w"
    host = "h"
    pid = 1
    version = __version__
    queues = "*: 1"
    capacity = 1
    running = 0
    listening = None


class ElectionFactory(DjangoModelFactory):
    class Meta:
        model = models.Election

    office = "dispatcher"
    worker = LazyFunction(uuid.uuid4)
    until = from_now(minutes=1)


class RunCountFactory(DjangoModelFactory):
    """The statistics of one minute, in which each run took `seconds` after a wait of `waited` seconds."""

    class Meta:
        model = models.RunCount

    class Params:
        minutes_ago = 2
        seconds = 0.04
        waited = 0.2
        count = LazyAttribute(lambda row: row.succeeded + row.failed + row.dead + row.snoozed)

    queue = "default"
    task = rows.TASK
    resolution = "minute"
    bucket = LazyAttribute(lambda row: rows.now().replace(second=0, microsecond=0) - timedelta(minutes=row.minutes_ago))
    succeeded = 10
    failed = 0
    dead = 0
    snoozed = 0
    run_seconds = LazyAttribute(lambda row: row.count * row.seconds)
    wait_seconds = LazyAttribute(lambda row: row.count * row.waited)
    longest = SelfAttribute("seconds")
    run = LazyAttribute(lambda row: histogram(row.seconds, row.count))
    wait = LazyAttribute(lambda row: histogram(row.waited, row.count))


# --- events and brokers -------------------------------------------------------------------------------


class SubscriptionFactory(DjangoModelFactory):
    class Meta:
        model = models.Subscription

    pattern = "orders.#"
    handler = rows.HANDLER
    queue = "@events"
    prefix = LazyAttribute(lambda row: compiled(row.pattern).prefix)
    suffix = LazyAttribute(lambda row: compiled(row.pattern).suffix)
    regex = LazyAttribute(lambda row: compiled(row.pattern).regex)

    @classmethod
    def _create(cls, model_class, *, pattern, handler, **fields):
        # The row may exist already: flushing the tables sends `post_migrate`, which saves the loaded subscriptions.
        row, _ = model_class.objects.update_or_create(pattern=pattern, handler=handler, defaults=fields)
        return row


class ProcessedEventFactory(DjangoModelFactory):
    """A pending event claim with a live lease. Without a `holder`, the job that took the claim is gone."""

    class Meta:
        model = models.ProcessedEvent

    class Params:
        holder = LazyFunction(lambda: RunningMessageFactory.build(id=missing_job_id(), **rows.event()))

    event_id = SelfAttribute("holder.event_id")
    handler = SelfAttribute("holder.task")
    message_id = SelfAttribute("holder.pk")
    delivery = SelfAttribute("holder.delivery")
    leased_until = from_now(seconds=30)


class EventCountFactory(DjangoModelFactory):
    class Meta:
        model = models.EventCount

    name = numbered("topic")
    status = "unrouted"
    amount = 1


class InboxStateFactory(DjangoModelFactory):
    class Meta:
        model = models.InboxState

    name = "default"
    contacted_at = LazyFunction(rows.now)


class ReceivedMessageFactory(DjangoModelFactory):
    class Meta:
        model = models.ReceivedMessage

    inbox = "default"
    message_id = numbered("message")


# --- streams ------------------------------------------------------------------------------------------


class StreamLogFactory(DjangoModelFactory):
    """A stream whose table is missing. `stream_rows.a_stream()` creates a working one."""

    class Meta:
        model = models.StreamLog

    name = numbered("stream")
    partition_size = 10


class CursorFactory(DjangoModelFactory):
    """The cursor of `group`. `ConsumerGroupFactory` creates it."""

    class Meta:
        model = models.Cursor

    claimed = 0
    committed = SelfAttribute("claimed")
    fence = FENCE_VERSION
    epoch = LazyAttribute(lambda cursor: stream_rows.epoch(cursor.group.stream))


class StreamConsumerFactory(Factory):
    """A handler with the options of `@consume`. It is not registered, and exists only in memory."""

    class Meta:
        model = Consumer

    path = stream_rows.HANDLER
    func = LazyFunction(lambda: lambda entry: None)
    stream = "ledger"
    group = "totals"
    batch_size = None
    start = "beginning"
    key = None
    route_to = None
    transactional = False
    max_attempts = None
    backoff = None
    on_dead_letter = None
    timeout = None
    sensitive = ()


class ConsumerGroupFactory(DjangoModelFactory):
    """A group of `stream` with its cursor. Pass `cursor__claimed=7` to move the cursor, or `cursor=None` to omit it."""

    class Meta:
        model = models.ConsumerGroup
        skip_postgeneration_save = True

    name = "totals"
    handler = stream_rows.HANDLER
    cursor = RelatedFactory(CursorFactory, factory_related_name="group")


class RangeLeaseFactory(DjangoModelFactory):
    """A live lease of `group` on the entries between `low` and `high`."""

    class Meta:
        model = models.RangeLease

    token = LazyFunction(uuid.uuid4)
    worker = LazyFunction(uuid.uuid4)
    until = from_now(seconds=30)


class EntryExceptionFactory(DjangoModelFactory):
    """A retry entry of `group` that has not run yet. With a `key`, it waits for earlier entries with that key."""

    class Meta:
        model = models.EntryException

    position = Sequence(lambda number: number + 1)


class FailedEntryFactory(EntryExceptionFactory):
    attempts = 2
    due_at = from_now(minutes=1)
    exception = "shop.rows.BrokenRow"
    traceback = rows.TRACEBACK
    failed_at = ago(seconds=20)


class DeadEntryFactory(FailedEntryFactory):
    """A stream dead letter, with `body` as the copy of its entry's payload."""

    class Params:
        body = {"order_id": 1043, "cents": 1999}

    status = "dead"
    attempts = 4
    payload = LazyAttribute(lambda entry: json.dumps(entry.body))
    appended_at = ago(hours=2)


# --- users --------------------------------------------------------------------------------------------


class UserFactory(DjangoModelFactory):
    class Meta:
        model = settings.AUTH_USER_MODEL
        skip_postgeneration_save = True

    username = numbered("user")
    password = Password(None)

    @post_generation
    def permissions(self, create, codenames):
        if create and codenames:
            self.user_permissions.set(Permission.objects.get(codename=codename) for codename in codenames)


class SuperuserFactory(UserFactory):
    is_staff = True
    is_superuser = True


# --- the shop -----------------------------------------------------------------------------------------


class CustomerFactory(DjangoModelFactory):
    class Meta:
        model = "shop.Customer"

    customer_id = Sequence(lambda number: number + 1)


class OrderFactory(DjangoModelFactory):
    class Meta:
        model = "shop.Order"

    order_id = Sequence(lambda number: number + 1)
    customer = SubFactory(CustomerFactory)
    placed_on = date(2024, 6, 17)
    quantity = 1
    unit_price = Decimal("9.90")
    amount = LazyAttribute(lambda order: order.quantity * order.unit_price)


class PaymentFactory(DjangoModelFactory):
    class Meta:
        model = "shop.Payment"

    order = SubFactory(OrderFactory)
    amount = SelfAttribute("order.amount")
    reference = numbered("charge")


class ReceiptFactory(DjangoModelFactory):
    class Meta:
        model = "shop.Receipt"

    order = SubFactory(OrderFactory)
    sent_to = SelfAttribute("order.customer.email")


class CancellationFactory(DjangoModelFactory):
    class Meta:
        model = "shop.Cancellation"

    order = SubFactory(OrderFactory)
    restocked = SelfAttribute("order.quantity")
    refunded = SelfAttribute("order.amount")


class SalesDayFactory(DjangoModelFactory):
    class Meta:
        model = "shop.SalesDay"

    day = Sequence(lambda number: OrderFactory.placed_on + timedelta(days=number))


class RunFactory(DjangoModelFactory):
    class Meta:
        model = "shop.Run"

    task = "charge_customer"
    key = numbered("customer")
    began = LazyFunction(rows.now)
    ended = LazyAttribute(lambda run: run.began + timedelta(seconds=1))
