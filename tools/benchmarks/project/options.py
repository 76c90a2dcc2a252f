"""Enqueue the jobs of the `options` benchmark. Each task's name is an action, which takes the number of jobs."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from django.db import connection

from django_pgbus import enqueue_many
from tools.benchmarks.project import (
    driver,  # imported before `option_tasks`, because it sets Django up
    option_tasks,
)


def __getattr__(name: str) -> Callable[[int], None]:
    return partial(_send, getattr(option_tasks, name))


def _send(task: Any, count: int) -> None:
    if option_tasks.Row._meta.db_table not in connection.introspection.table_names():
        with connection.schema_editor() as editor:
            editor.create_model(option_tasks.Row)
    for start in range(0, count, driver.CHUNK):
        enqueue_many(task, [((number,), {}) for number in range(start, min(start + driver.CHUNK, count))])
