"""Three handlers of each event, and two groups of the stream; the part says which of them it was."""

from __future__ import annotations

import os
import time
from datetime import timedelta
from typing import Any

from django_pgbus import Stream, consume, subscribe
from tools.soak.project.tables import ran, ran_many
from tools.soak.run_log import log_run

LEDGER = Stream(
    "ledger",
    retention=timedelta(seconds=float(os.environ["SOAK_RETENTION"])),
    partition_size=int(os.environ["SOAK_PARTITION"]),
)


@subscribe("orders.*", idempotent=True)
def mail(event: Any) -> None:
    log_run(event.payload["number"], 0)
    time.sleep(0.005)


@subscribe("orders.#", idempotent=True)
def statistics(event: Any) -> None:
    log_run(event.payload["number"], 1)


@subscribe("#.placed", idempotent=True, transactional=True)
def book(event: Any) -> None:
    ran(event.payload["number"], 2)


@consume("ledger", group="totals", batch_size=500, transactional=True)
def totals(entries: Any) -> None:
    ran_many([entry.payload["number"] for entry in entries], 0)


@consume("ledger", group="each", key=lambda entry: entry.payload["account"])
def each(entry: Any) -> None:
    log_run(entry.payload["number"], 1)
