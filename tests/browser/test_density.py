"""A job takes at most two lines, so that many fit on the first screen."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest
from django.urls import reverse

from tests.browser.checks import faults, keep, scrolling_tables
from tests.browser.locked import held_key
from tests.support.factories import (
    BlockedExecutionFactory,
    DeadLetterFactory,
    DelayedFactory,
    RunningMessageFactory,
    WorkerFactory,
)
from tests.support.rows import error, now, payload

pytestmark = pytest.mark.django_db(transaction=True, databases="__all__")

KEY = "import-of-the-tenant-umbrella-corporation-europe-2027"
LONG_TASK = "accounting.integrations.documents.tasks.import_and_reconcile_scanned_document"
WINDOWS = [({"width": 1440, "height": 900}, 14), ({"width": 390, "height": 844}, 5)]
MAX_ROW_PIXELS = 58  # Two lines and their padding on a phone. A third line adds at least 16.
ROWS = (
    """() => [...document.querySelectorAll("#result_list tbody tr")].map(row => row.getBoundingClientRect().toJSON())"""
)


@pytest.fixture
def wordy_jobs(admin_user: Any) -> None:
    worker = WorkerFactory(name="worker-imports-7d9f8c6b5d-x2k4q:0").id
    call = {"queue": "document_imports", "payload": payload(4711, placed_on="2027-01-02", note="scanned " * 20)}
    traceback = "ConnectionError: HTTPSConnectionPool(host='ocr.example', port=443): Max retries exceeded with /v2/scan"
    failed = {"attempts": 2, "errors": [error(exception="builtins.ConnectionError", traceback=traceback)], **call}
    held_key(KEY, 2, running=2, worker=worker, parked=1)
    for _ in range(8):
        DelayedFactory(due_at=now() + timedelta(hours=3), task=LONG_TASK)
        DelayedFactory(reason="retry", due_at=now() + timedelta(minutes=3), **failed)
        BlockedExecutionFactory(key=KEY, **failed)
        BlockedExecutionFactory(key=KEY, task=LONG_TASK)
        DeadLetterFactory(**failed)
        RunningMessageFactory(worker=worker, **failed)


@pytest.mark.parametrize("model", ["message", "blockedexecution"])
def test_many_jobs_fit_on_the_first_screen(
    model: str, wordy_jobs: None, opened: Any, page: Any, complaints: Any
) -> None:
    for window, wanted in WINDOWS:
        page.set_viewport_size(window)
        opened(reverse(f"admin:pgbus_{model}_changelist"))
        keep(page, f"dense-{model}-{window['width']}")
        rows = page.evaluate(ROWS)
        assert sum(row["bottom"] <= window["height"] for row in rows) >= wanted
        assert max(row["height"] for row in rows) <= MAX_ROW_PIXELS
        assert scrolling_tables(page) + faults(page, complaints) == []
