"""Appending to the stream of the benchmark."""

from __future__ import annotations

import random
import time
from collections import Counter

from django.db import connection, transaction
from django.db.models import Sum

from django_pgbus.streams import groups
from django_pgbus.streams.consumers import consumers
from tools.benchmarks.payload import ARGUMENTS
from tools.benchmarks.project import driver
from tools.benchmarks.project.followed.models import Account
from tools.benchmarks.project.followed.streams import log

assert driver  # has set Django up
LIMIT = 1000
ACCOUNTS = 1000


def declare() -> int:
    """Make the stream and the group, and return how many groups there are."""
    return groups.declare(consumers.values())


def append(seconds: float, rate: float, batch: int) -> dict[str, float]:
    """Append by the batch for so long, at a rate (0: as fast as it goes); return how many and how long it took."""
    began = nxt = time.perf_counter()
    count = 0
    late = 0.0
    while (now := time.perf_counter()) - began < seconds:
        if rate:
            if now < nxt:
                time.sleep(nxt - now)
            late = max(late, now - nxt)
            nxt += batch / rate
        log.append_many([{**ARGUMENTS, "n": count + n} for n in range(batch)])
        count += batch
    return {"count": count, "seconds": time.perf_counter() - began, "late": late}


def fill(count: int) -> None:
    """Declare the stream, and append so many entries."""
    declare()
    for start in range(0, count, LIMIT):
        log.append_many([ARGUMENTS] * min(LIMIT, count - start))


def append_each(seconds: float, gap: float) -> dict[str, float]:
    """Append one by one, with a pause; return how many."""
    began = time.perf_counter()
    count = 0
    while time.perf_counter() - began < seconds:
        log.append(ARGUMENTS)
        count += 1
        time.sleep(gap)
    return {"count": count}


def update_accounts(entries: int, patience: float) -> dict[str, float]:
    """Append entries for random accounts, wait for the running workers, and return their rate and the wrong counts."""
    with connection.schema_editor() as editor:
        editor.create_model(Account)
    Account.objects.bulk_create(Account(id=number) for number in range(ACCOUNTS))
    chosen = random.Random(1).choices(range(ACCOUNTS), k=entries)
    with transaction.atomic():
        log.append_many([{**ARGUMENTS, "account": number} for number in chosen])
    began = time.perf_counter()
    handled, took = 0, 0.0
    while handled < entries and took < patience:
        time.sleep(0.05)
        handled = Account.objects.aggregate(total=Sum("entries"))["total"]
        took = time.perf_counter() - began
    expected, found = Counter(chosen), Counter(dict(Account.objects.values_list("id", "entries")))
    return {"rate": handled / took, "missing": (expected - found).total(), "doubled": (found - expected).total()}
