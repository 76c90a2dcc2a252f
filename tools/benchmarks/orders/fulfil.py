"""Run an order file through the shop's workers, and print their CPU accounts as JSON: `fulfil.py FILE`."""

from __future__ import annotations

import json
import socket
import sys
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Final

import django
from django.conf import settings

WORKERS: Final = 2
STALL_SECONDS: Final = 90


def main(file: Path) -> None:
    django.setup()
    from shop import jobs, streams
    from shop.demo.workers import Workers
    from shop.gateway import Gateway
    from shop.importing import import_file
    from shop.models import Order, Payment

    from django_pgbus.models import Worker

    with Gateway() as gateway:
        environment = {"SHOP_GATEWAY_URL": gateway.url, "DJANGO_SETTINGS_MODULE": "profiled_settings"}
        with Workers(WORKERS, logs=settings.SHOP_HOME, environment=environment):
            wait_for_zero(lambda: WORKERS - Worker.objects.count())
            time.sleep(2)  # A worker opens its other connections and sweeps after it has registered.
            before = accounts()
            import_file(file)
            wait_for_zero(lambda: jobs.remaining_steps() or streams.total_lag([streams.TOTALS]))
            used = accounts() - before
    unpaid = Order.objects.exclude(amount=0).count() - Payment.objects.count()
    print(json.dumps({**used, "orders": Order.objects.count(), "unpaid": unpaid}))


def wait_for_zero(count: Callable[[], int]) -> None:
    last, moved = None, time.monotonic()
    while left := count():
        if left != last:
            last, moved = left, time.monotonic()
        elif time.monotonic() - moved > STALL_SECONDS:
            logs = "\n".join(log.read_text()[-2000:] for log in settings.SHOP_HOME.glob("*.log"))
            sys.exit(f"The workers made no progress for {STALL_SECONDS} seconds. Their logs end:\n{logs}")
        time.sleep(0.5)


def accounts() -> Counter[str]:
    totals: Counter[str] = Counter()
    for address in settings.SHOP_HOME.glob("*.sock"):
        with socket.socket(socket.AF_UNIX) as process:
            process.connect(str(address))
            totals.update(json.load(process.makefile()))
    return totals


if __name__ == "__main__":
    main(Path(sys.argv[1]))
