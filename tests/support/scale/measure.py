"""What a page takes: its status, milliseconds and queries."""

from __future__ import annotations

import logging
import os
import re
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from itertools import islice
from pathlib import Path
from statistics import median
from typing import Any, Final
from unittest import mock

from django.contrib.auth import get_user_model
from django.contrib.contenttypes.models import ContentType
from django.db import connection
from django.test import Client
from django.test.utils import CaptureQueriesContext

from django_pgbus.operations.reporting.scan import Scan
from django_pgbus.storage.releases import known
from tests.support.scale.pages import Page, every_page

TIMES: Final = 3
MOST_QUERIES: Final = 28  # apart from those in the steps of a job search; the last page of parked jobs needs the most
MOST_STEPS: Final = 40  # of a job search; other pages may take none
MOST_STEP_QUERIES: Final = 5
FRAMES: Final = ("BEGIN", "SET TRANSACTION", "COMMIT", "ROLLBACK", "SAVEPOINT", "RELEASE")  # transaction control


@dataclass(frozen=True, slots=True, kw_only=True)
class Visit:
    """What became of a page; `slowest` is its slowest statement, with its milliseconds."""

    page: str
    address: str
    status: int
    expected: int
    milliseconds: float
    cpu: (
        float | None
    )  # milliseconds of work, here and in the database: what is left of the time on a machine that idles
    queries: int
    slowest: str
    most_milliseconds: float
    scans: bool = False
    steps: int = 0
    step_queries: int = 0  # the most queries in one step

    @property
    def complaint(self) -> str:
        """Return what is wrong with it, or nothing."""
        wrong = []
        if self.status != self.expected:
            wrong.append(f"status {self.status}, not {self.expected}")
        if self.milliseconds > self.most_milliseconds:
            wrong.append(f"over {self.most_milliseconds:g} ms")
        if self.queries > MOST_QUERIES:
            wrong.append(f"over {MOST_QUERIES} queries")
        if self.steps > (most := MOST_STEPS if self.scans else 0):
            wrong.append(f"over {most} search steps")
        if self.step_queries > MOST_STEP_QUERIES:
            wrong.append(f"over {MOST_STEP_QUERIES} queries in a search step")
        return ", ".join(wrong)

    def as_dict(self) -> dict[str, Any]:
        """Return it for JSON."""
        return {**asdict(self), "complaint": self.complaint}


def superuser() -> Client:
    """Return the client of a superuser, without middleware's help for errors."""
    user, _ = get_user_model().objects.get_or_create(username="scale", is_staff=True, is_superuser=True)
    client = Client(raise_request_exception=False)
    client.force_login(user)
    return client


def reset_caches() -> None:
    """Keep the number of a page's queries from depending on earlier requests, or on the time since them."""
    ContentType.objects.clear_cache()
    known.view(fresh=True)


def visit_all(times: int = TIMES, only: str = "") -> Iterator[Visit]:
    """Yield a visit of every page whose name matches the regular expression `only`."""
    client, log = superuser(), logging.getLogger("django.request")
    level = log.level
    log.setLevel(logging.CRITICAL)  # what is refused is expected, or told
    try:
        for page in every_page():
            if re.search(only, page.name):
                yield visit(client, page, times)
    finally:
        log.setLevel(level)


def visit(client: Client, page: Page, times: int = TIMES) -> Visit:
    """Ask for a page so often, and return what it took: the median time, the most queries."""
    took, asked, status = [], [], 0
    scans: list[list[int]] = []
    worked = _cpu()
    slowest = (0.0, "")
    for _ in range(times):
        reset_caches()
        connection.queries_log.clear()
        with CaptureQueriesContext(connection) as queries, _search_steps() as steps:
            began = time.perf_counter()
            response = client.get(page.address)
            status = response.status_code
            if response.streaming:  # An export is measured up to its first batch of jobs.
                list(islice(response, 2))
            took.append((time.perf_counter() - began) * 1000)
        asked.append(sum(not query["sql"].startswith(FRAMES) for query in queries.captured_queries) - sum(steps))
        scans.append(steps)
        slowest = max([slowest, *((float(query["time"]) * 1000, query["sql"]) for query in queries.captured_queries)])
    ended = _cpu()
    return Visit(
        page=page.name,
        address=page.address,
        status=status,
        expected=page.status,
        milliseconds=round(median(took), 1),
        cpu=None if worked is None or ended is None else round((ended - worked) * 1000 / times, 1),
        queries=max(asked),
        most_milliseconds=page.most_milliseconds,
        scans=page.scans,
        steps=max(map(len, scans)),
        step_queries=max((number for steps in scans for number in steps), default=0),
        slowest=f"{slowest[0]:.0f} ms: {' '.join(slowest[1].split())}",
    )


@contextmanager
def _search_steps() -> Iterator[list[int]]:
    """Yield a list that receives the number of queries of each step that a job search takes."""
    steps: list[int] = []
    step = Scan._search_next_page

    def counted(scan: Scan, wanted: int) -> list[int]:
        before = len(connection.queries_log)
        try:
            return step(scan, wanted)
        finally:
            steps.append(len(connection.queries_log) - before)

    with mock.patch.object(Scan, "_search_next_page", counted):
        yield steps


def _cpu() -> float | None:
    """Return the seconds that this process and its session of the database have worked, None if that is elsewhere."""
    connection.ensure_connection()
    pid = connection.connection.info.backend_pid
    try:
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    except OSError:
        return None
    return time.process_time() + (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
