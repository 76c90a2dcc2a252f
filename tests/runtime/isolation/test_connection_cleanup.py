"""Connections that a job leaves in its thread are cleaned up before the next job, however they were opened."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from unittest import mock

import pytest
from django.db import connection, connections, transaction
from psycopg.pq import TransactionStatus

from django_pgbus.runtime.isolation.cleanup import reset_thread
from tests.support.queueing import COMMITTED

pytestmark = COMMITTED
# Django's pool rolls a connection back and keeps it. A closed connection has the status UNKNOWN.
AFTER_CLEANUP = TransactionStatus.IDLE if "pool" in connection.settings_dict["OPTIONS"] else TransactionStatus.UNKNOWN


def in_a_thread(job: Callable[[], Any], *, idle: bool = False) -> tuple[Any, Any]:
    """Return what a job returns in a fresh thread, and that thread's connection once it is tidied up."""
    with ThreadPoolExecutor(1) as thread:
        thread.submit(reset_thread, idle=False).result(30)
        left = thread.submit(job).result(30)
        thread.submit(reset_thread, idle=idle).result(30)
        after = thread.submit(lambda: connections["default"]).result(30)
        thread.submit(connections.close_all).result(30)
    return left, after


def leave_a_transaction_open() -> Any:
    transaction.atomic().__enter__()
    with connection.cursor() as cursor:
        cursor.execute("SELECT 1")
    return connection.connection


@pytest.mark.parametrize("idle", [False, True])
def test_a_transaction_that_is_left_open_is_closed(idle: bool) -> None:
    left, after = in_a_thread(leave_a_transaction_open, idle=idle)
    assert left.info.transaction_status == AFTER_CLEANUP
    assert not after.in_atomic_block


def test_a_replaced_connection_is_cleaned_up() -> None:
    def replace() -> Any:
        connections["default"] = connection.copy()
        return leave_a_transaction_open()

    left, after = in_a_thread(replace)
    assert left.info.transaction_status == AFTER_CLEANUP
    assert not after.in_atomic_block


def test_a_connection_whose_setup_failed_is_cleaned_up() -> None:
    """Django keeps it, and announces it to nobody."""

    def connect_by_half() -> Any:
        half = mock.patch.object(type(connections["default"]), "init_connection_state", side_effect=OSError("half"))
        with half, pytest.raises(OSError, match="half"):
            connection.connect()
        return leave_a_transaction_open()

    left, after = in_a_thread(connect_by_half)
    assert left.info.transaction_status == AFTER_CLEANUP
    assert not after.in_atomic_block


def test_a_connection_outside_the_handler_is_left_alone() -> None:
    others = []

    def open_another() -> None:
        others.append(connection.copy())
        others[0].inc_thread_sharing()
        others[0].set_autocommit(False)

    in_a_thread(open_another)
    assert not others[0].get_autocommit()
    others[0].close()
