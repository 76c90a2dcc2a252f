"""A transactional stream handler's writes commit together with its progress, or not at all."""

from __future__ import annotations

import pytest
from django.contrib.auth.models import Group
from django.db import transaction

from django_pgbus import signals
from django_pgbus.streams import groups
from tests.support.consumer_groups import (
    COMMITTED_WITH_AUTH,
    all_done,
    as_module_level,
    at_once,
    cursor,
    effects,
    failed,
    numbers,
    run_consumer_groups,
)
from tests.support.ranges import a_group, a_stream
from tests.support.sessions import execute, sessions
from tests.support.signals import record_signal

pytestmark = [pytest.mark.usefixtures("_only_declared_groups", "long_server_uptime"), *COMMITTED_WITH_AUTH]


@pytest.mark.parametrize("size", [None, 1, 4, 100])
def test_each_call_of_a_transactional_handler_is_one_transaction(size):
    a_stream(entries=10)
    ids = set()

    @as_module_level
    def handler(given):
        ids.add(execute("SELECT pg_current_xact_id()::text")[0][0])
        for entry in [given] if size is None else given:
            Group.objects.create(name=str(entry.payload["n"]))

    a_group(handler, batch_size=size, transactional=True)
    assert run_consumer_groups() == 0
    assert effects() == list(range(1, 11))
    all_done(10)
    assert len(ids) == {None: 10, 1: 10, 4: 3, 100: 1}[size]


@pytest.mark.parametrize("size", [None, 10])
@pytest.mark.parametrize("how", ["raises", "sql", "exits"])
def test_a_failing_transactional_entry_rolls_back_only_its_own_effects(size, how):
    a_stream(entries=6)
    runs = []

    @as_module_level
    def handler(given):
        entries = [given] if size is None else given
        runs.append(numbers(entries))
        for entry in entries:
            Group.objects.create(name=str(entry.payload["n"]))
            if entry.payload["n"] == 4 and entry.attempt < 3:
                match how:
                    case "sql":
                        execute("SELECT 1 / 0")
                    case "exits":
                        raise SystemExit
                    case _:
                        raise ValueError

    a_group(handler, batch_size=size, transactional=True, max_attempts=3, backoff=at_once)
    assert run_consumer_groups() == 1
    assert effects() == [1, 2, 3, 4, 5, 6]
    all_done(6)
    if size is not None:
        assert runs == [[1, 2, 3, 4, 5, 6], [1], [2], [3], [4], [5], [6], [4], [4]]


def test_a_dead_letter_of_a_transactional_handler_has_no_effect():
    a_stream(entries=3)

    @as_module_level
    def handler(entries):
        for entry in entries:
            Group.objects.create(name=str(entry.payload["n"]))
        if any(n == 2 for n in numbers(entries)):
            raise ValueError

    a_group(handler, batch_size=10, transactional=True, max_attempts=2, backoff=at_once)
    assert run_consumer_groups() == 1
    assert effects() == [1, 3]
    ((letter,),) = [failed()]
    assert (letter.position, letter.status, letter.attempts) == (2, "dead", 2)


def test_a_transactional_handler_that_has_lost_its_lease_writes_nothing():
    a_stream(entries=3)
    runs = []

    @as_module_level
    def handler(entries):
        runs.append(numbers(entries))
        for entry in entries:
            Group.objects.create(name=str(entry.payload["n"]))
        if len(runs) == 1:
            with sessions() as other:
                other.do(groups.rewind, "ledger", "totals", 0)

    a_group(handler, batch_size=10, transactional=True)
    lost, _kept = record_signal(signals.range_lost)
    run_consumer_groups()
    assert len(runs) == 2
    assert effects() == [1, 2, 3]
    assert [(call["low"], call["high"]) for call in lost] == [(0, 3)]
    all_done(3)


def test_a_connection_that_is_lost_in_a_transaction_costs_no_attempt():
    a_stream(entries=3)
    attempts = []

    @as_module_level
    def handler(entries):
        attempts.append([entry.attempt for entry in entries])
        for entry in entries:
            Group.objects.create(name=str(entry.payload["n"]))
        if len(attempts) == 1:
            execute("SELECT pg_terminate_backend(pg_backend_pid())")

    a_group(handler, batch_size=10, transactional=True, max_attempts=1)
    assert run_consumer_groups() == 0
    assert attempts == [[1, 1, 1]] * 2
    assert effects() == [1, 2, 3]
    all_done(3)


@pytest.mark.parametrize("state", ["40001", "40P01"])
def test_a_transaction_aborted_by_a_conflict_reruns_without_an_attempt(state):
    a_stream(entries=3)
    runs = []

    @as_module_level
    def handler(entries):
        runs.append([entry.attempt for entry in entries])
        for entry in entries:
            Group.objects.create(name=str(entry.payload["n"]))
        if len(runs) < 3:
            execute(f"DO $$ BEGIN RAISE EXCEPTION SQLSTATE '{state}'; END $$")

    a_group(handler, batch_size=10, transactional=True, max_attempts=1)
    assert run_consumer_groups() == 0
    assert runs == [[1, 1, 1]] * 3
    assert effects() == [1, 2, 3]


@pytest.mark.parametrize("size", [None, 10])
def test_a_transactional_handler_that_leaves_a_transaction_open_has_its_effects_once_or_fails(size):
    a_stream(entries=3)

    @as_module_level
    def handler(given):
        for entry in [given] if size is None else given:
            if entry.payload["n"] == 2:
                transaction.atomic().__enter__()
            Group.objects.create(name=str(entry.payload["n"]))

    a_group(handler, batch_size=size, transactional=True, max_attempts=2, backoff=at_once)
    run_consumer_groups()
    dead = [letter.position for letter in failed()]
    assert sorted(effects() + dead) == [1, 2, 3]
    assert cursor() == (3, 3)
