"""Sample streams for the browser tests, with healthy, lagging, waiting, halted and failing consumer groups."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta

from django.db import connection

from django_pgbus.models import ConsumerGroup, EntryException, StreamLog
from django_pgbus.streams import partitions
from tests.admin import consumers  # noqa: F401  (the consumers are declared)
from tests.support.factories import (
    ConsumerGroupFactory,
    DeadEntryFactory,
    EntryExceptionFactory,
    FailedEntryFactory,
    RangeLeaseFactory,
    WorkerFactory,
)
from tests.support.rows import now
from tests.support.stream_rows import (
    GONE_CONSUMER,
    a_stream,
    age,
    skip,
)

PAID = {"order_id": 1043, "token": "tok_live_31337", "cents": 1999, "lines": [{"sku": "LP-17", "cents": 1999}]}
CALM = "catalogue"


@dataclass(frozen=True)
class Streamed:
    ledger: StreamLog
    calm: StreamLog
    empty: StreamLog
    totals: ConsumerGroup
    masked: EntryException
    gone: EntryException
    retried: EntryException
    waits: EntryException


def some_streams() -> Streamed:
    StreamLog.objects.all().delete()
    follows = "catalogue/prices, ledger/mail, ledger/monthly-report, ledger/reminders, ledger/totals"
    worker = WorkerFactory(queues="*: 10", running=2, streams=follows)
    ledger = a_stream("ledger", 1, partition_size=10_000, retention=timedelta(days=90))
    _fill(ledger, 61_000)
    skip(ledger)
    _fill(ledger, 204)
    age(ledger, timedelta(seconds=40))
    age(ledger, timedelta(days=2, hours=3), up_to=60_400)
    age(ledger, timedelta(days=131), up_to=39_999)
    totals = ConsumerGroupFactory(stream=ledger, name="totals", cursor__claimed=61_000, cursor__committed=58_000)
    mail = ConsumerGroupFactory(
        stream=ledger,
        name="mail",
        cursor__claimed=61_206,
        cursor__committed=61_000,
        handler="tests.admin.consumers.mail",
        keyed=True,
    )
    search = ConsumerGroupFactory(stream=ledger, name="search-index", cursor__claimed=14_210, handler=GONE_CONSUMER)
    ConsumerGroupFactory(
        stream=ledger,
        name="monthly-report",
        cursor__claimed=58_400,
        handler="shop.ledger.monthly_report",
        cursor__epoch="7311/16421",
    )
    ConsumerGroupFactory(
        stream=ledger, name="reminders", cursor__claimed=61_206, handler="shop.ledger.remind", routes=True
    )
    ConsumerGroup.objects.filter(pk=search.pk).update(paused_at=now() - timedelta(days=92))
    RangeLeaseFactory(group=totals, low=60_000, high=60_500, worker=worker.id, claimed_at=now() - timedelta(seconds=3))
    RangeLeaseFactory(
        group=totals,
        low=60_500,
        high=61_000,
        claimed_at=now() - timedelta(seconds=95),
        until=now() - timedelta(seconds=20),
        reclaims=1,
    )
    retried = FailedEntryFactory(
        group=mail, position=61_104, attempts=3, due_at=now() + timedelta(seconds=18), key="customer-4702"
    )
    waits = EntryExceptionFactory(group=mail, position=61_190, key="customer-4702")
    FailedEntryFactory(
        group=mail,
        position=61_120,
        status="running",
        attempts=2,
        until=now() + timedelta(seconds=25),
        key="customer-118",
    )
    masked = DeadEntryFactory(
        group=mail, position=60_871, body=PAID, key="customer-77", failed_at=now() - timedelta(hours=5)
    )
    for nth in range(3):
        gone = DeadEntryFactory(
            group=search,
            position=9_120 + nth,
            body={"order_id": nth, "email": "anna@example.dk"},
            exception="builtins.ImportError",
            traceback="ImportError: cannot import name 'index' from 'shop.search'",
        )
    calm = a_stream(CALM, 1, partition_size=1000)
    _fill(calm, 480)
    ConsumerGroupFactory(stream=calm, name="prices", cursor__claimed=481, handler="shop.catalogue.prices")
    return Streamed(ledger, calm, a_stream("newsletter"), totals, masked, gone, retried, waits)


def _fill(stream: StreamLog, entries: int) -> None:
    partitions.create_for_append(stream.pk, stream.partition_size, entries)
    with connection.cursor() as cursor:
        cursor.execute(
            f"INSERT INTO pgbus_stream_{stream.pk} (payload) SELECT json_build_object('account', n %% 90, 'cents', n)"
            " FROM generate_series(1, %s) AS n",
            [entries],
        )
        cursor.execute(f"ANALYZE pgbus_stream_{stream.pk}")
