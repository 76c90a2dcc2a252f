"""
The lower bound: a NOTIFY, then one claim, the task and one delete, on one thread and kept connections.

The loop has no lease, retry, result or archive.
"""

from __future__ import annotations

from typing import Any

import django
from django.db import connection

if django.VERSION >= (6,):
    from django.tasks.backends.base import BaseTaskBackend
else:
    from django_tasks.backends.base import BaseTaskBackend

BATCH = 100
ENQUEUE = "WITH i AS (INSERT INTO everyday_bare (sent, taken) VALUES (%s, false)) SELECT pg_notify('bare', '')"
CLAIM = f"""
    UPDATE everyday_bare SET taken = true
    WHERE id IN (SELECT id FROM everyday_bare WHERE NOT taken ORDER BY id LIMIT {BATCH} FOR UPDATE SKIP LOCKED)
    RETURNING id, sent
"""


class BareBackend(BaseTaskBackend):
    def enqueue(self, task: Any, args: Any, kwargs: Any) -> Any:
        with connection.cursor() as cursor:
            cursor.execute(ENQUEUE, args)


def work() -> None:
    from tools.benchmarks.everyday.project.jobs import insert_row

    connection.ensure_connection()
    own = connection.Database.connect(**connection.get_connection_params(), autocommit=True)
    own.execute("LISTEN bare")
    while True:
        rows = own.execute(CLAIM).fetchall()
        for _, sent in rows:
            insert_row(sent)
        if rows:
            own.execute("DELETE FROM everyday_bare WHERE id = ANY(%s)", [[row[0] for row in rows]])
        if len(rows) < BATCH:
            list(own.notifies(timeout=1, stop_after=1))
