"""Consumer groups whose handler runs one query and records its call."""

from __future__ import annotations

import os
from typing import Any

from django.db import connection

from django_pgbus import consume
from tools.benchmarks import counters


def query(entry: Any) -> None:
    with connection.cursor() as cursor:
        cursor.execute("SELECT 1")
    counters.stamp(entry.payload)


for number in range(int(os.environ["BENCH_GROUPS"])):
    consume("fleet", group=f"view_{number}")(query)
