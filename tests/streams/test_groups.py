"""Selecting consumer groups by name, including missing groups and patterns that match none."""

from __future__ import annotations

import logging
from collections.abc import Iterator

import pytest

from django_pgbus import StreamDoesNotExist, signals
from django_pgbus.models import Cursor
from django_pgbus.streams import groups
from tests.support.ranges import a_group, a_stream, empty_registries
from tests.support.running import run_burst
from tests.support.signals import record_signal

pytestmark = [pytest.mark.django_db(transaction=True), pytest.mark.usefixtures("declared")]


@pytest.fixture(autouse=True)
def _only_these(declared: object) -> Iterator[None]:
    with empty_registries():
        yield


@pytest.mark.parametrize("change", [groups.pause, groups.resume])
def test_a_missing_group_cannot_be_paused_or_resumed(change):
    a_stream()
    a_group(group="mail")
    a_group(group="balances")
    told, _keep = record_signal(signals.group_paused)
    known = (
        r"has no group 'post'\. A group is created .* Groups declared in this project: ledger/balances, ledger/mail\.$"
    )
    with pytest.raises(StreamDoesNotExist, match=known):
        change("ledger", "post")
    with pytest.raises(StreamDoesNotExist, match=r"'legder' has no group 'mail'"):
        change("legder", "mail")
    assert not told


def test_pausing_a_paused_group_is_no_error():
    a_stream()
    a_group()
    assert [groups.resume("ledger", "totals"), groups.pause("ledger", "totals")] == [False, True]
    assert [groups.pause("ledger", "totals"), groups.resume("ledger", "totals")] == [False, True]


def test_a_group_that_has_not_halted_is_not_repaired():
    a_stream(entries=3)
    a_group()
    Cursor.objects.update(claimed=2, committed=1, settled_head=3)
    before = Cursor.objects.values().get()
    told, _keep = record_signal(signals.cursor_repaired)
    assert groups.repair("ledger", "totals") == (2, 1)
    assert Cursor.objects.values().get() == before
    assert not told
    Cursor.objects.update(epoch="another/1")
    assert groups.repair("ledger", "totals") == (2, 1)
    assert Cursor.objects.get().settled_head == 0
    assert len(told) == 1


# --- what a worker says at its start ----------------------------------------------------------------------


def said(caplog: pytest.LogCaptureFixture) -> list[tuple[str, str]]:
    texts = [(record.levelname, record.getMessage()) for record in caplog.records]
    return [(level, text) for level, text in texts if text.startswith(("Running consumer groups", "--streams"))]


def test_a_worker_reports_the_groups_that_it_consumes_and_those_it_cannot_find(caplog):
    a_group(group="mail")
    a_group(group="balances")
    a_group(stream="orders")
    unknown, _keep = record_signal(signals.groups_unknown)
    with caplog.at_level(logging.INFO, "django_pgbus"):
        run_burst(streams=("ledger/*", "ledger/nonesuch", "legder/*"))
    known = "Declared groups: ledger/balances, ledger/mail, orders/totals."
    assert said(caplog) == [
        ("INFO", "Running consumer groups: ledger/balances, ledger/mail."),
        ("WARNING", f"--streams ledger/nonesuch matches no declared consumer group. {known}"),
        ("WARNING", f"--streams legder matches no declared consumer group. {known}"),
    ]
    assert [call["pattern"] for call in unknown] == ["ledger/nonesuch", "legder"]


def test_a_worker_for_all_groups_reports_nothing_if_there_are_none(caplog):
    with caplog.at_level(logging.INFO, "django_pgbus"):
        run_burst(streams=("*/*",))
        assert said(caplog) == []
        run_burst(streams=("legder/*",))
    assert said(caplog) == [("WARNING", "--streams legder matches no declared consumer group. Declared groups: none.")]
