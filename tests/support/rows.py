"""Sample values for the columns of the pgbus tables. `tests/support/factories.py` creates the rows."""

from __future__ import annotations

import json
import uuid
from datetime import UTC, datetime, timedelta
from typing import Any

TASK = "tests.admin.tasks.import_order"
HANDLER = "tests.admin.handlers.audit"
GONE_HANDLER = "shop.handlers.renamed_last_week"
GONE = "shop.tasks.renamed_last_week"
MARKUP = "<script>alert(1)</script><img src=x onerror=alert(2)>"
TRACEBACK = """Traceback (most recent call last):
  File "/srv/shop/tasks.py", line 41, in import_order
    order = validate(row)
  File "/srv/shop/rows.py", line 77, in validate
    raise BrokenRow(f"line {line}: placed_on {text!r} is not a date")
shop.rows.BrokenRow: line 1043: placed_on '1997-02-30' is not a date
"""


def now() -> datetime:
    return datetime.now(UTC)


def payload(*args: Any, **kwargs: Any) -> str:
    return json.dumps({"args": args, "kwargs": kwargs})


def error(**changes: Any) -> dict[str, Any]:
    entry = {
        "exception": "shop.rows.BrokenRow",
        "traceback": TRACEBACK,
        "worker": str(uuid.uuid4()),
        "attempt": 1,
        "started_at": (now() - timedelta(seconds=62)).isoformat(),
        "failed_at": (now() - timedelta(seconds=60)).isoformat(),
    }
    return {**entry, **changes}


def constraints(*, unique: str = "", limit: str = "", to: int = 1) -> str:
    """Return the stored form of a job's uniqueness and concurrency constraints."""
    parts: dict[str, Any] = {}
    if unique:
        parts["unique"] = {"key": unique, "name": "", "strategy": "until_executed", "on_conflict": "reject"}
    if limit:
        parts["limit"] = {"key": limit, "name": "", "to": to, "duration": 900.0, "on_conflict": "block"}
    return json.dumps(parts)


def callbacks(task: str = TASK, queue: str = "default", **more: Any) -> str:
    """Return the stored form of a batch's three callbacks, all using the same task."""
    one = {"task": task, "queue": queue, "priority": 0, "backend": "default", "due_in": 0.0, **more}
    return json.dumps(dict.fromkeys(("on_finish", "on_success", "on_failure"), one))


def event(payload: Any = None, headers: Any = None, **fields: Any) -> dict[str, Any]:
    """Return the field values that make a job's row a copy of an event."""
    body = {"payload": {"order_id": 17} if payload is None else payload, "headers": headers or {}}
    of_event = {"queue": "@events", "task": HANDLER, "topic": "orders.created", "event_id": uuid.uuid4()}
    return {**of_event, "payload": json.dumps(body), **fields}
