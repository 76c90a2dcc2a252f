"""
Run the shop on two databases that a NATS server connects, and check that both agree in the end.

Each database has its own `manage.py` processes, with the settings in `config/two_databases.py`. This process only
starts them and reads both databases.
"""

from __future__ import annotations

import os
import secrets
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from django.core.management.base import OutputWrapper
from django.db import DatabaseError, connection, connections
from django.db.models import Count, Sum
from shop.gateway import Gateway
from shop.models import DayTotal, Order, Parcel, Receipt
from shop.streams import TOTALS

from demo import runs
from demo.broker import Broker
from demo.closing import expected
from demo.progress import Progress
from demo.run import MIN_POLL_SECONDS, DemoError, Plan, logs, print_summary
from demo.stalls import STALL_TIMEOUT_SECONDS, StallDetector
from demo.table import Summary
from demo.workers import MANAGE, Workers
from django_pgbus.models import BlockedExecution, DeadLetter, Delayed, EntryException, Message

# The databases' origins, which are also their aliases in this process.
SHOP: Final = "shop"
WAREHOUSE: Final = "warehouse"


@dataclass(frozen=True, slots=True)
class Site:
    """One database, and the environment of the processes that use it."""

    origin: str
    environment: dict[str, str]

    def manage(self, *arguments: str) -> None:
        """Run a management command. Raise DemoError with its output if it fails."""
        done = subprocess.run(
            [sys.executable, str(MANAGE), *arguments],
            env={**os.environ, **self.environment},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        if done.returncode:
            raise DemoError(f"`manage.py {arguments[0]}` failed for the {self.origin}:\n{done.stdout}{done.stderr}")


def run(plan: Plan, out: OutputWrapper) -> bool:
    """Run the demo and return whether all checks passed."""
    progress = Progress(out)
    orders = len(expected(plan.file, plan.date_order).orders)
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="shop-")))
        broker = stack.enter_context(closing(Broker(folder / "nats")))
        gateway = stack.enter_context(Gateway())
        shared = {"SHOP_NATS_URL": broker.url, "SHOP_GATEWAY_URL": gateway.url}
        shop, warehouse = (stack.enter_context(temporary_site(origin, shared)) for origin in (SHOP, WAREHOUSE))
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda site: site.manage("migrate"), (shop, warehouse)))
        progress.print_line("Databases: shop and warehouse, both temporary")
        date_order = ["--date-order", plan.date_order] if plan.date_order else []
        shop.manage("import_orders", str(plan.file), "--chunk", str(plan.chunk), *date_order)
        progress.print_line(f"Import: {orders:,} orders from {plan.file.name}")

        workers = [stack.enter_context(start_worker(site)) for site in (shop, warehouse)]
        progress.print_line(f"Workers: one for each database, logging to {logs()}. The broker is still down.")
        wait(lambda: max(0, orders // 4 - Order.objects.using(SHOP).count()), workers, progress, show=False)
        saved = Order.objects.using(SHOP).count()
        progress.print_line(f"The shop has saved {saved:,} orders. Their jobs for the warehouse wait in its database.")
        broker.start(logs() / "nats.log")
        progress.print_line(f"Started the broker: {broker.url}")
        wait(lambda: remaining(orders), workers, progress)

        exit_codes = [code for one in workers for code in one.stop()]
        summary = compare(orders)
        summary.require("exit codes of the workers", exit_codes, [0, 0])
    print_summary(plan, summary, progress)
    return not summary.problems


@contextmanager
def temporary_site(origin: str, environment: dict[str, str]) -> Iterator[Site]:
    """Create a database on the shop's PostgreSQL server, add the alias `origin` for it, and drop it afterwards."""
    name = f"demo_{origin}_{secrets.token_hex(4)}"
    try:
        with connection.cursor() as cursor:
            cursor.execute(f"CREATE DATABASE {name}")
    except DatabaseError as error:
        raise DemoError(f"--two-databases could not create a database: {error}") from error
    connections.settings[origin] = {**connection.settings_dict, "NAME": name}
    own = {"DJANGO_SETTINGS_MODULE": "config.two_databases", "SHOP_ORIGIN": origin, "SHOP_DATABASE_NAME": name}
    try:
        yield Site(origin, {**environment, **own})
    finally:
        connections[origin].close()
        with connection.cursor() as cursor:
            cursor.execute(f"DROP DATABASE {name} WITH (FORCE)")


@contextmanager
def start_worker(site: Site) -> Iterator[Workers]:
    """Run one plain `runworker` for the site. It runs the jobs, the consumer groups, the relays and the inbox."""
    folder = logs() / site.origin
    folder.mkdir(parents=True, exist_ok=True)
    with Workers(0, logs=folder, environment=site.environment) as workers:
        workers.begin()
        yield workers


def wait(count: Callable[[], int], workers: list[Workers], progress: Progress, *, show: bool = True) -> None:
    """Wait until `count()`, the amount of remaining work, is zero or the workers have stalled."""
    total = left = count()
    stalls = StallDetector(SHOP, WAREHOUSE)
    while left and not stalls.is_stalled(left, time.monotonic()):
        time.sleep(2 * MIN_POLL_SECONDS)
        left = count()
        if show:
            progress.show(max(0.0, 1 - left / total))
        for one in workers:
            for line in one.restart_exited():
                progress.print_line(line)
    progress.end()
    if left:
        progress.print_line(f"No progress for {STALL_TIMEOUT_SECONDS} s. See the logs in {logs()}.")


def remaining(orders: int) -> int:
    """Count the missing receipts, parcels and ledger entries, and the warehouse's unfinished jobs."""
    counted = sum(count for count, _amount in warehouse_totals().values())
    done = (Receipt.objects.using(SHOP).count(), Parcel.objects.using(WAREHOUSE).count(), counted)
    missing = sum(max(0, orders - one) for one in done)
    return missing or sum(model.objects.using(WAREHOUSE).count() for model in (Message, Delayed, BlockedExecution))


def warehouse_totals() -> dict[object, tuple[int, object]]:
    """Return the number and amount of each day's orders, as the warehouse computed them from the relayed ledger."""
    days = DayTotal.objects.using(WAREHOUSE).filter(kept_by=TOTALS)
    return {day.day: (day.orders, day.amount) for day in days}


def compare(orders: int) -> Summary:
    """Compare the two databases."""
    saved = Order.objects.using(SHOP)
    ordered = sorted(saved.values_list("order_id", "quantity"))
    packed = sorted(Parcel.objects.using(WAREHOUSE).values_list("order_number", "quantity"))
    days = saved.values_list("placed_on").annotate(orders=Count("pk"), total=Sum("amount"))
    totals = warehouse_totals()
    entries = sum(count for count, _amount in totals.values())
    receipts = Receipt.objects.using(SHOP).count()
    peak = runs.peak_concurrency("pack_order", using=WAREHOUSE)
    failed = DeadLetter.objects.using(WAREHOUSE).count() + EntryException.objects.using(SHOP).count()

    summary = Summary()
    summary.add("Shop: orders", len(ordered))
    summary.add("Shop: receipts", receipts)
    summary.add("Warehouse: parcels", len(packed), "one remote job for each order")
    summary.add("Warehouse: ledger entries", entries, "the relayed stream")
    summary.add("Warehouse: jobs at once per customer", peak, "the limit is 1")
    summary.add("Failed between the databases", failed)
    summary.add_key_figure("orders in the shop", len(ordered), "Each valid order was saved exactly once.")
    summary.add_key_figure("warehouse parcels", len(packed), "Each remote job took effect once.")
    summary.add_key_figure("warehouse ledger entries", entries, "The relayed stream matches the orders.")
    summary.add_key_figure("jobs at once per customer", peak, "The warehouse's limit of 1 held.")
    summary.add_key_figure("failed between the databases", failed, "The broker's outage cost no job.")
    summary.require("orders", len(ordered), orders)
    summary.require("receipts", receipts, orders)
    summary.require("parcels", packed, ordered)
    summary.require("the warehouse's daily totals", totals, {day: (count, total) for day, count, total in days})
    summary.require_at_most("jobs at once for one customer", peak, 1)
    summary.require("failures between the databases", failed, 0)
    return summary
