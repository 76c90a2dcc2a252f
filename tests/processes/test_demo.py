"""The demonstration from end to end: real workers, a real kill, on a database of its own."""

from __future__ import annotations

import contextlib
import os
import re
import signal
import socket
import subprocess
import sys
from collections.abc import Callable
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import psycopg
import pytest

from django_pgbus.embedded import EmbeddedPostgres
from tests.support.waiting import until

EXAMPLE = Path(__file__).resolve().parents[2] / "example_project"
REAL = os.environ.get("PGBUS_TEST_ORDERS")  # the file of 6,919 orders; some 65,000 jobs, up to twenty minutes

pytestmark = pytest.mark.processes


def launch(home: Path, *arguments: str) -> dict[str, Any]:
    environment = {
        **os.environ,
        "DJANGO_SETTINGS_MODULE": "config.settings",
        "PYTHONPATH": str(EXAMPLE.parent),  # the package may not be installed
        "SHOP_HOME": str(home),
    }
    environment.pop("DATABASE_URL", None)  # a demonstration empties its database
    return {"args": [sys.executable, "manage.py", "demo", *arguments], "cwd": EXAMPLE, "env": environment, "text": True}


def demo(home: Path, *arguments: str, seconds: float, code: int = 0) -> str:
    done = subprocess.run(
        **launch(home, *arguments), stdin=subprocess.DEVNULL, capture_output=True, timeout=seconds, check=False
    )
    logs = "\n".join(f"{log.name}:\n{log.read_text()[-3000:]}" for log in sorted((home / "var/log").glob("*.log")))
    assert done.returncode == code, f"{done.stdout}\n{done.stderr}\n{logs}"
    return done.stdout + done.stderr


def watched(home: Path, *arguments: str, while_serving: Callable[[], None] = lambda: None) -> str:
    """Return what a person at a terminal reads who opens the admin, presses Enter, and at the end Ctrl-C."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    ours, theirs = os.openpty()
    printed = ""
    with (
        open(ours, encoding="utf-8") as terminal,
        subprocess.Popen(
            **launch(home, "-v2", "--serve", "--address", address, *arguments),
            stdin=theirs,
            stdout=theirs,
            stderr=theirs,
            preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
        ) as running,
    ):
        os.close(theirs)
        try:
            with contextlib.suppress(OSError):  # how a terminal ends on Linux
                for line in terminal:
                    printed += line
                    if "Press Enter" in line:
                        with contextlib.closing(HTTPConnection(address)) as browser:
                            browser.request("GET", "/admin/login/")
                            assert browser.getresponse().status == 200
                        os.write(ours, b"signed in\n")
                    elif "Ctrl-C stops" in line:
                        while_serving()
                        running.send_signal(signal.SIGINT)
                    elif "Stopping." in line:
                        break
            assert running.wait(60) == 0, printed
        finally:
            running.terminate()
    assert printed.index("signed in") < printed.index("Workers: ")
    with pytest.raises(ConnectionRefusedError):
        HTTPConnection(address).connect()
    return printed


def table(printed: str) -> dict[str, str]:
    lines = re.findall(r"^ {2,4}([a-z][a-z, ]*?)  +([\d,.]+)(?:  .*)?$", printed, re.MULTILINE)
    return {label.strip(): value for label, value in lines}


def twelve_orders(folder: Path, *more_rows: str) -> str:
    orders = folder / "orders.csv"
    rows = [f"{number},{number % 3 + 1},2024-06-1{number % 2},2,9.50" for number in range(1, 13)]
    orders.write_text("\n".join(["order_id,customer_id,placed_on,quantity,amount", *rows, *more_rows]))
    return str(orders)


def assert_ending_fits_one_screen(printed: str) -> None:
    ending = printed[printed.index("\nSummary") :].splitlines()
    assert len(ending) < 24  # The shell's prompt needs a line too.
    assert max(map(len, ending)) <= 80


def assert_adds_up(printed: str) -> None:
    closing = table(printed)
    assert closing["orders written"] == "400"
    assert closing["rows that became dead letters"] == "7"
    assert closing["rows lost"] == "0"
    assert closing["refused as duplicates"] == "2"
    assert closing["of these refused"] == "409"
    assert closing["peak parallel charges per customer"] == "1"
    assert 1 <= int(closing["peak parallel gateway calls"]) <= 4
    assert closing["worker processes killed"] == "1"
    assert int(closing["reports mailed"]) >= 1
    assert closing["events published"] == "798"
    assert closing["republished"] == closing["skipped as duplicates"] == "20"
    assert (closing["event deliveries"], closing["lost"]) == ("2,078", "0")
    assert closing["taken from stock"] == closing["total quantity"] == closing["quantity"]
    assert closing["total sales"] == closing["amount"]
    assert closing["audit log entries"] == "798"
    assert closing["ledger entries"] == closing["handled by totals"] == closing["handled by recount"] == "400"
    assert closing["amount of totals"] == closing["amount of recount"] == closing["amount"]
    assert "Started the ledger's second consumer group" in printed
    assert closing["customers welcomed"] == "109"
    assert closing["events with a failed handler"] == "2"
    assert "RefusedError: 550 customer-50@example.com: no such mailbox" in printed
    assert "report mailed" in printed
    assert "Everything adds up." in printed
    assert "/admin/" in printed


@pytest.mark.release
@pytest.mark.timeout(600)
def test_the_demo_passes_its_checks(tmp_path: Path) -> None:
    assert_adds_up(demo(tmp_path, "-v2", seconds=590))


@pytest.mark.timeout(300)
@pytest.mark.release
def test_the_ending_fits_one_screen_however_many_rows_are_invalid(tmp_path: Path) -> None:
    invalid = [f"{number},1,never,2,9.50" for number in range(100, 130)]
    printed = demo(tmp_path, "--file", twelve_orders(tmp_path, *invalid), seconds=280)

    assert_ending_fits_one_screen(printed)
    closing = table(printed)
    assert closing["orders written"] == closing["payments"] == closing["ledger entries"] == "12"
    assert closing["duplicate events skipped"] == "12"
    assert closing["invalid rows"] == closing["dead letters"] == "30"
    assert closing["rows refused on reimport"] == "42"
    assert closing["rows lost"] == "0"
    assert closing["worker processes killed"] == closing["charges at once per customer"] == "1"


@pytest.mark.release
@pytest.mark.timeout(900)
def test_the_demo_passes_again_in_the_same_folder_while_serving_the_admin(tmp_path: Path) -> None:
    assert_adds_up(demo(tmp_path, "-v2", seconds=440))
    assert_adds_up(watched(tmp_path))


@pytest.mark.release
@pytest.mark.timeout(600)
def test_the_stuck_orders_can_be_released_and_discarded(tmp_path: Path) -> None:
    postgres = EmbeddedPostgres(tmp_path / ".pgdata")

    def count(table: str, by: str) -> dict[str, int]:
        with psycopg.connect(**postgres.dsn) as connection:
            query = f"SELECT {by}, count(*) FROM {table} WHERE task LIKE 'shop.packing.%' GROUP BY 1"
            return dict(connection.execute(query).fetchall())

    def pgbus(*arguments: str) -> str:
        command = {**launch(tmp_path), "args": [sys.executable, "manage.py", "pgbus", *arguments]}
        return str(subprocess.check_output(**command))

    def release_and_discard() -> None:
        assert count("pgbus_blocked_executions", "key") == {"order-4711": 3, "order-4712": 3}
        assert count("pgbus_messages", "queue") == {"annex": 1, "packing": 1}

        pgbus("release", "order-4711", "--yes")
        until(lambda: count("pgbus_archive", "outcome") == {"succeeded": 4}, seconds=120, pause=0.5)
        assert count("pgbus_blocked_executions", "key") == {"order-4712": 3}

        pgbus("release", "order-4712", "--discard-parked", "--yes")
        assert count("pgbus_archive", "outcome") == {"succeeded": 4, "discarded": 3}
        assert count("pgbus_messages", "queue") == {"packing": 1}

    watched(tmp_path, "--file", twelve_orders(tmp_path), while_serving=release_and_discard)

    until(lambda: not postgres.answers(), seconds=60, pause=0.5)  # The server stops once no process uses it.


@pytest.mark.release
def test_a_port_in_use_is_reported_before_the_shop_is_emptied(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        printed = demo(tmp_path, "--serve", "--address", f"127.0.0.1:{taken.getsockname()[1]}", seconds=60, code=1)
    assert "choose another port with --address" in printed
    assert "Database:" not in printed


@pytest.mark.release
@pytest.mark.timeout(960)
def test_the_demo_finishes_however_often_a_worker_is_killed(tmp_path: Path) -> None:
    closing = table(demo(tmp_path, "-v2", "--kill-every", "0.01", seconds=900))
    assert closing["orders written"] == closing["handled by totals"] == closing["handled by recount"] == "400"
    assert closing["rows lost"] == closing["lost"] == "0"
    assert closing["taken from stock"] == closing["total quantity"] == closing["quantity"]
    assert closing["amount of totals"] == closing["amount of recount"] == closing["amount"]
    assert closing["peak parallel charges per customer"] == "1"
    assert int(closing["worker processes killed"]) > 3


@pytest.mark.release
@pytest.mark.timeout(1860)
@pytest.mark.skipif(not REAL, reason="PGBUS_TEST_ORDERS does not name the file")
def test_the_real_file_is_imported_with_a_kill_every_second(tmp_path: Path) -> None:
    closing = table(demo(tmp_path, "-v2", "--file", str(REAL), "--kill-every", "1", seconds=1800))
    assert closing["orders written"] == "6,919"
    assert closing["customers"] == "2,357"
    assert closing["amount"] == "244,091.94"
    assert closing["quantity"] == "16,479"
    assert closing["rows lost"] == closing["lost"] == "0"
    assert closing["taken from stock"] == closing["total quantity"] == "16,479"
    assert closing["total sales"] == "244,091.94"
    assert closing["amount of totals"] == closing["amount of recount"] == "244,091.94"
    assert closing["skipped as duplicates"] == "20"
    assert closing["events with a failed handler"] == "47"
    assert closing["peak parallel charges per customer"] == "1"
    assert 1 <= int(closing["peak parallel gateway calls"]) <= 4
    assert int(closing["worker processes killed"]) > 3


@pytest.mark.release
@pytest.mark.timeout(300)
def test_the_shop_works_across_two_databases(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("PGBUS_DATABASES_UNDER_TEST", raising=False)  # The demo starts its own broker and databases.

    printed = demo(tmp_path, "--two-databases", "--file", twelve_orders(tmp_path), seconds=280)

    assert_ending_fits_one_screen(printed)
    assert re.search(r"parcels +12 ", printed)
    assert re.search(r"ledger entries +12 ", printed)
    (port,) = re.findall(r"nats://127\.0\.0\.1:(\d+)", printed)
    socket.create_server(("127.0.0.1", int(port))).close()  # The broker has stopped, so its port is free.
    (store,) = re.findall(r'Store Directory: "(.*)"', (tmp_path / "var/log/nats.log").read_text())
    assert not Path(store).exists()
