"""
The tasks of the failover scenario.

Each gets the token of its order, writes an effect under that token and returns it. Unlike an id, a token is never reissued.
"""

from __future__ import annotations

import time
from pathlib import Path
from typing import Any

from django.conf import settings
from django.db import connection

from django_pgbus import ensures_uniqueness, limits_concurrency, task, workflows


def write_effect(token: str, name: str) -> str:
    """Record an effect of an order, and return the token."""
    with connection.cursor() as cursor:
        cursor.execute("INSERT INTO failover_effects (token, name) VALUES (%s, %s)", [token, name])
    time.sleep(0.03)  # Some jobs must be running at any moment.
    return token


def flag(name: str) -> Path:
    """Return a file by which jobs and the run signal to each other while the database is down."""
    return Path(settings.FAILOVER_FLAGS) / name


def _wait_for_flag(name: str) -> None:
    while not flag(name).exists():
        time.sleep(0.1)


@task
def plain(token: str) -> str:
    return write_effect(token, "ran")


@task(transactional=True)
def transactional(token: str, name: str = "committed") -> str:
    return write_effect(token, name)


@limits_concurrency(to=2, key=lambda token: f"limited-{int(token, 16) % 2}")
@task
def limited(token: str) -> str:
    return write_effect(token, "ran")


@ensures_uniqueness(key=lambda token: f"unique-{token[0]}", on_conflict="reject")
@task
def unique(token: str) -> str:
    return write_effect(token, "ran")


@task(transactional=True)
def finish_batch(batch: dict[str, Any]) -> None:
    write_effect(batch["properties"]["token"], f"finished {batch['succeeded']} of {batch['total']}")


@task
def workflow(token: str) -> str:
    workflows.step("reserve", lambda: write_effect(token, "reserved"), atomic=True)
    workflows.sleep("rest", 0.3)
    payment = workflows.receive("payment", key=f"payment-{token}")
    workflows.step("book", lambda: write_effect(payment, "received"), atomic=True)
    return token


def _straggle(context: Any) -> None:
    flag(f"straggler-{context.task_result.id}").touch()
    _wait_for_flag("end-stragglers")
    if not connection.in_atomic_block:
        connection.close()  # The next query must reach the new primary, instead of failing on the old connection.


@task(takes_context=True, priority=10)
def straggler(context: Any, token: str) -> str:
    """Start on the old primary, and succeed while another job with this id runs on the new one."""
    _straggle(context)
    return write_effect(token, "ran")


@task(takes_context=True, priority=10, transactional=True)
def transactional_straggler(context: Any, token: str) -> str:
    """Like `straggler`, but fail, because the transaction's connection is gone."""
    _straggle(context)
    return write_effect(token, "committed")


@task(takes_context=True, priority=10)
def workflow_straggler(context: Any, token: str) -> str:
    """Like `straggler`, but then try to store an atomic step on the new primary."""
    _straggle(context)
    return workflows.step("reserve", lambda: write_effect(token, "reserved"), atomic=True)


@task(takes_context=True, priority=10)
def successor(context: Any, token: str) -> str:
    """If this job has the id of a straggler, keep running until the straggler has ended."""
    if flag(f"straggler-{context.task_result.id}").exists():
        flag(f"successor-{context.task_result.id}").touch()
        _wait_for_flag("end-successors")
    return write_effect(token, "ran")
