"""Run the shop's import of orders in the browser."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from django.db import connections
from shop.rows import BrokenRowError
from shop.streams import ledger

from django_pgbus.testing import run_enqueued


def run_jobs(*queues: str) -> None:
    """Run the jobs in another thread, because each would open its own connection beside Playwright's event loop."""
    with ThreadPoolExecutor(1) as thread:
        try:
            thread.submit(run_enqueued, queues).result()
        finally:
            thread.submit(connections.close_all)


def import_until_the_invalid_row(page: Any, text: str) -> None:
    """Upload a file, and run its jobs up to the first that fails."""
    ledger.ensure()  # The suite's flush removes it.
    page.get_by_label("Order file").set_input_files(
        {"name": "new-orders.csv", "mimeType": "text/csv", "buffer": text.encode()}
    )
    page.get_by_label("Day first").check()
    page.get_by_role("button", name="Import").click()
    page.wait_for_url("**/imports/*/")
    with pytest.raises(BrokenRowError):
        run_jobs("imports")
