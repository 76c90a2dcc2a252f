"""The steps of the demo, from preparing the database to printing the summary."""

from __future__ import annotations

import subprocess
import sys
import time
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from django.conf import settings
from django.core.management import call_command
from django.core.management.base import OutputWrapper
from django.urls import reverse
from shop import streams
from shop.gateway import Gateway
from shop.importing import Imported, import_file

from demo import fresh, repeats, site, stuck_orders
from demo.closing import Summary, close
from demo.jobs import has_uploads, open_jobs, remaining_steps, sent_subject
from demo.progress import Progress
from demo.stalls import STALL_TIMEOUT_SECONDS, StallDetector
from demo.workers import Workers
from django_pgbus import Batch

MIN_POLL_SECONDS = 0.1  # Shortest pause between progress queries. Slow queries lengthen it.
# Longest pause between progress queries. It is short so that the demo kills workers at the planned time.
MAX_POLL_SECONDS = 0.4
# By default the demo kills one worker process, once this fraction of the work is done.
KILL_AT = 1 / 3
# When the demo kills workers repeatedly, this fraction of the work must be done between two kills. Otherwise a slow machine
# might never make progress.
BETWEEN_KILLS = 1 / 100
# The ledger stream's second consumer group starts once this fraction of the work is done, while orders are still being
# saved.
RECOUNT_AT = 1 / 5


class DemoError(Exception):
    """The demo cannot run."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """The demo's options. `kill_every` is the number of seconds between kills, or None to kill only one worker."""

    file: Path
    date_order: str = ""
    workers: int = 2
    kill_every: float | None = None
    chunk: int = 500
    serve: bool = False
    address: str = "127.0.0.1:8000"
    verbosity: int = 1


def run(plan: Plan, out: OutputWrapper) -> bool:
    """Run the demo and return whether all checks passed."""
    progress = Progress(out)
    if plan.serve:
        site.check_free(plan.address)
    prepare(progress)
    with ExitStack() as stack:
        gateway = stack.enter_context(Gateway())
        progress.print_line(f"Payment gateway: {gateway.url} (2% of requests fail on purpose)")
        imported, again = enqueue(plan, progress)
        workers = Workers(
            plan.workers,
            logs=logs(),
            environment={"SHOP_GATEWAY_URL": gateway.url},
            excluded_queue=stuck_orders.reserve_annex() if plan.serve else "",
        )
        server = open_site(plan, stack, workers.environment, progress) if plan.serve else None
        stack.enter_context(workers)
        progress.print_line(f"Workers: {plan.workers} x manage.py runworker, logging to {logs()}")
        repeated = watch(plan, workers, imported, progress)
        stopped = [] if plan.serve else workers.stop()
        if server is not None and has_uploads():
            progress.print_line("\nSkipped the summary: it checks one file, and another was uploaded during the run.")
            keep_serving(plan, server, workers, progress)
            return True
        summary = close(plan.file, imported, gateway, killed=workers.killed, again=again, repeated=repeated)
        summary.require("exit codes of the workers", stopped, [0] * len(stopped))
        summary.require("whether a worker was killed", workers.killed > 0, imported.enqueued > 0)
        print_summary(plan, summary, progress)
        if server is not None:
            keep_serving(plan, server, workers, progress)
        else:
            progress.print_line(f"To watch in the admin, add --serve and open http://{plan.address}/admin/")
    return not summary.problems


def prepare(progress: Progress) -> None:
    """Run the migrations, empty the shop and create the admin user."""
    database = settings.DATABASES["default"]
    progress.print_line(f"Database: {database['NAME']} at {database.get('HOST') or 'the local socket'}")
    call_command("migrate", verbosity=0, interactive=False)
    while workers := fresh.active_workers():  # Killed workers look alive until their heartbeats time out.
        if time.monotonic() - progress.began > STALL_TIMEOUT_SECONDS / 3:
            raise DemoError(f"Other workers are using this database. Stop them first: {', '.join(map(str, workers))}.")
        time.sleep(1)
    fresh.empty_shop()
    logs().mkdir(parents=True, exist_ok=True)
    if fresh.ensure_admin():
        progress.print_line("Admin user: admin, password: admin (change it before anyone else can log in)")
    else:
        progress.print_line("Admin user: admin already exists and keeps its password.")


def enqueue(plan: Plan, progress: Progress) -> tuple[Imported, Imported]:
    """Import the file twice before the workers start. The second import should find only duplicates."""
    began = time.monotonic()
    imported = import_file(plan.file, date_order=plan.date_order, chunk=plan.chunk)
    took = time.monotonic() - began
    progress.print_line(
        f"Import: {imported.enqueued:,} of the {imported.read:,} rows of {plan.file.name} in {took:.1f} s"
    )
    again = import_file(plan.file, date_order=plan.date_order, chunk=plan.chunk)
    progress.print_line(f"Second import of the file: {again.enqueued:,} enqueued, {len(again.duplicates):,} duplicates")
    return imported, again


def watch(plan: Plan, workers: Workers, imported: Imported, progress: Progress) -> int:
    """
    Wait until all jobs have ended or progress has stalled. Return the number of events that were republished.

    While waiting, kill worker processes, republish some events, and start a worker for the ledger's second consumer
    group, which reads the stream from the beginning.
    """
    total, to_come = remaining_steps(), -1
    groups = [streams.TOTALS]
    repeated: int | None = None
    stalls = StallDetector("default")
    killed = time.monotonic()
    share_at_kill = 0.0
    batch, report = Batch.get(imported.batch), None
    while to_come:
        began = time.monotonic()
        to_come = remaining_steps() + streams.total_lag(groups)
        if repeated is None and (not to_come or repeats.has_enough_events()):
            deliveries = repeats.publish_again()
            repeated = len(deliveries)
            progress.print_line(f"Republished {repeated} order events with their original ids")
            total, to_come = total + sum(deliveries), to_come + sum(deliveries)
        share = max(0.0, 1 - to_come / total) if to_come else 1.0
        if len(groups) == 1 and share >= RECOUNT_AT and streams.ledger.head():
            groups.append(streams.RECOUNT)
            entries = streams.total_lag([streams.RECOUNT])
            workers.begin("--streams", f"{streams.ledger.name}/{streams.RECOUNT}")
            progress.print_line(
                f"Started the ledger's second consumer group, {entries:,} entries behind, at {share:.0%}"
            )
            total, to_come = total + entries, to_come + entries
        now = time.monotonic()
        time.sleep(min(max(MIN_POLL_SECONDS, 5 * (now - began)), MAX_POLL_SECONDS))
        progress.show(share, f"{workers.killed} killed")
        if stalls.is_stalled(to_come, now):
            progress.print_line(f"No progress for {STALL_TIMEOUT_SECONDS} s. Open jobs: {open_jobs()}")
            progress.print_line(f"The ledger's consumer groups are {streams.total_lag(groups):,} positions behind.")
            break
        is_time = _is_time_to_kill(plan, share, workers.killed, now - killed, share - share_at_kill)
        if to_come and is_time and (victim := workers.kill_one()):
            killed, share_at_kill = now, share
            progress.print_line(f"{victim}, at {share:.0%}")
        if report is None and (report := sent_subject(batch)):
            progress.print_line(f"Import finished and report mailed at {share:.0%}: {report}")
        for line in workers.restart_exited():
            progress.print_line(line)
    progress.end()
    return repeated or 0


def _is_time_to_kill(plan: Plan, share: float, killed: int, since: float, done_since: float) -> bool:
    if plan.kill_every is None:
        return share >= KILL_AT and not killed
    return since >= plan.kill_every and done_since >= BETWEEN_KILLS


def print_summary(plan: Plan, summary: Summary, progress: Progress) -> None:
    """Print the summary and any failed checks."""
    progress.print_line("")
    for line in summary.lines(full=plan.verbosity >= 2):
        progress.print_line(line)


def open_site(plan: Plan, stack: ExitStack, environment: dict[str, str], progress: Progress) -> subprocess.Popen[bytes]:
    """Start the web server, which stops when `stack` closes. On a terminal, wait for the user to press Enter."""
    server = stack.enter_context(site.served(plan.address, log=logs() / "site.log", environment=environment))
    progress.print_line(
        f"\nThe admin: http://{plan.address}/admin/   The Workers page lists process ids. Try kill -9 on one."
    )
    progress.print_line(f"After the summary, upload your own orders at http://{plan.address}/imports/")
    if progress.is_terminal and sys.stdin.isatty():
        progress.print_line("The orders are enqueued. Press Enter to start the workers.")
        sys.stdin.readline()
    return server


def keep_serving(plan: Plan, server: subprocess.Popen[bytes], workers: Workers, progress: Progress) -> None:
    """Get two orders stuck, and keep the web server, the workers and the gateway running until Ctrl-C."""
    with stuck_orders.StuckOrders(logs=logs(), environment=workers.environment) as stuck:
        try:
            progress.print_line("\nPreparing the Locks page: killing a worker and waiting for its lease to expire.")
            stuck.create()
            locks_page = reverse("admin:pgbus_semaphore_changelist")
            for line in stuck_orders.instructions(f"http://{plan.address}{locks_page}"):
                progress.print_line(line)
            progress.print_line(f"\nUpload an order file and watch it arrive: http://{plan.address}/imports/")
            progress.print_line(f"The admin is still at http://{plan.address}/admin/   (Ctrl-C stops the demo)")
            while server.poll() is None:
                for line in (*workers.restart_exited(), *stuck.restart_annex_if_needed()):
                    progress.print_line(line)
                time.sleep(1)
        except KeyboardInterrupt:
            progress.print_line("Stopping.")


def logs() -> Path:
    """Return the directory for the logs of the workers and the web server."""
    return Path(settings.SHOP_HOME) / "var" / "log"
