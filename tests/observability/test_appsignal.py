"""AppSignal gets the same numbers, once a minute, from one process."""

from __future__ import annotations

import inspect
from dataclasses import replace

import pytest

from django_pgbus.models import Election
from django_pgbus.observability import appsignal, metrics
from django_pgbus.observability.metrics import SECTIONS
from django_pgbus.runtime.plugins import families
from django_pgbus.runtime.plugins.families import Metric, MetricKind, Readings, Section
from tests.insights.rows import a_row
from tests.observability.appsignal_probe import Minute
from tests.observability.appsignal_probe import minute as minute
from tests.observability.reading import Scraped
from tests.support.factories import DeadLetterFactory, DelayedFactory, MessageFactory, WorkerFactory
from tests.support.queueing import COMMITTED
from tests.support.sessions import execute

pytestmark = COMMITTED

RUNS = Metric("pgbus_things_total", "Things.", ("task",), MetricKind.COUNTER)


@pytest.fixture
def things(monkeypatch: pytest.MonkeyPatch) -> dict[str, int]:
    """A section whose counters are those of a dict; empty, it cannot be read."""
    counted = {"a": 5}

    def read(readings: Readings) -> None:
        if not counted:
            raise ZeroDivisionError
        for task, number in counted.items():
            readings.set(RUNS, number, task)

    monkeypatch.setattr(metrics, "SECTIONS", [*SECTIONS, Section(name="things", title="", metrics=(RUNS,), read=read)])
    return counted


def test_the_fake_matches_the_appsignal_package() -> None:
    """`register`, and the two functions: their names and arguments; a probe with a parameter gets what it returned last."""
    real = pytest.importorskip("appsignal")
    probes = pytest.importorskip("appsignal.probes")
    for ours, theirs in (
        (Minute.set_gauge, real.set_gauge),
        (Minute.increment_counter, real.increment_counter),
        (Minute.register, probes.register),
    ):
        assert list(inspect.signature(ours).parameters)[1:] == list(inspect.signature(theirs).parameters)
    assert len(inspect.signature(appsignal.probe).parameters) == 1
    probes.register("pgbus-test", lambda state: (state or 0) + 1)
    try:
        probes._run_probe("pgbus-test")
        probes._run_probe("pgbus-test")
        assert probes._probe_states["pgbus-test"] == 2
    finally:
        probes.unregister("pgbus-test")


def test_the_probe_registers_itself(minute: Minute) -> None:
    appsignal.register()
    assert minute.probes == {"pgbus": appsignal.probe}


def test_every_gauge_of_the_scrape_is_set(minute: Minute) -> None:
    MessageFactory(queue="mail")
    appsignal.probe(None)
    found = Scraped()
    names = {
        name for name, family in found.families.items() if family.metric.kind is MetricKind.GAUGE and family.samples
    }
    assert names <= {key[0] for key in minute.gauges}
    assert minute.gauges["pgbus_queue_depth", "mail"] == 1


def test_metric_names_match_the_dashboards_of_the_ruby_gem(minute: Minute) -> None:
    MessageFactory(queue="mail")
    DelayedFactory(queue="mail")
    MessageFactory(queue="orders")
    DeadLetterFactory()
    WorkerFactory()
    WorkerFactory(listening=False)
    WorkerFactory(state="draining")
    appsignal.probe(None)
    expected = {
        ("pgbus_queue_visible_depth", "mail"): 1,
        ("pgbus_total_queues",): 3,
        ("pgbus_total_depth",): 3,
        ("pgbus_total_visible",): 2,
        ("pgbus_dlq_depth",): 1,
        ("pgbus_active_processes",): 2,
        ("pgbus_concurrency_slots_held",): 0,
    }
    assert {key: minute.gauges[key] for key in expected} == expected
    latency, age = (
        minute.gauges[f"pgbus_queue_{name}", "mail"] for name in ("latency", "oldest_claimable_age_seconds")
    )
    assert latency == pytest.approx(age * 1000)


def test_counters_report_increments(minute: Minute, things: dict[str, int]) -> None:
    state = appsignal.probe(None)
    assert minute.counters == {}, "what was counted before belongs to nobody's minute"
    things.update(a=7, b=1)
    state = appsignal.probe(state)
    assert minute.counters == {("pgbus_things", "a"): 2, ("pgbus_things", "b"): 1}
    appsignal.probe(state)
    assert minute.counters == {("pgbus_things", "a"): 2, ("pgbus_things", "b"): 1}


def test_increments_from_a_failed_read_are_reported_by_the_next(minute: Minute, things: dict[str, int]) -> None:
    state = appsignal.probe(None)
    things.clear()
    state = appsignal.probe(state)
    things.update(a=9)
    appsignal.probe(state)
    assert minute.counters == {("pgbus_things", "a"): 4}


def test_counting_begins_at_the_first_successful_read(minute: Minute, things: dict[str, int]) -> None:
    things.clear()
    state = appsignal.probe(None)
    things.update(a=9)
    state = appsignal.probe(state)
    things.update(a=10)
    appsignal.probe(state)
    assert minute.counters == {("pgbus_things", "a"): 1}


def test_counting_begins_anew_for_a_series_that_may_have_been_truncated(
    minute: Minute, things: dict[str, int], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(families, "MAX_SERIES", 1)
    for queue in "ab":
        MessageFactory(queue=queue)
    state = appsignal.probe(None)
    things.update(a=6, b=100)
    appsignal.probe(state)
    assert minute.counters == {("pgbus_things", "a"): 1}


def test_runs_are_reported_with_their_rate(minute: Minute) -> None:
    a_row(task="shop.pay", number=3)
    state = appsignal.probe(None)
    a_row(task="shop.pay", number=2)
    a_row(task="shop.pay", superseded=1)
    appsignal.probe(replace(state, sent_at=state.sent_at - 60))
    expected = {
        ("pgbus_runs", "shop.pay", "default", "succeeded"): 2,
        ("pgbus_runs", "shop.pay", "default", "superseded"): 1,
    }
    assert minute.counters == expected
    assert minute.gauges["pgbus_throughput_rate",] == pytest.approx(2 / 60, rel=0.2)


def test_the_first_runs_of_an_installation_are_counted(minute: Minute) -> None:
    state = appsignal.probe(None)
    a_row(task="shop.pay", number=3)
    appsignal.probe(appsignal.probe(state))
    assert minute.counters == {("pgbus_runs", "shop.pay", "default", "succeeded"): 3}


def test_of_two_processes_one_sends(minute: Minute, things: dict[str, int]) -> None:
    first = appsignal.probe(None)
    minute.gauges.clear()
    second = appsignal.probe(None)
    things.update(a=6)
    first, second = appsignal.probe(first), appsignal.probe(second)
    assert minute.counters == {("pgbus_things", "a"): 1}
    execute("UPDATE pgbus_election SET until = statement_timestamp() WHERE office = 'pgbus'")
    second = appsignal.probe(second)
    things.update(a=8)
    first, second = appsignal.probe(first), appsignal.probe(second)
    assert minute.counters == {("pgbus_things", "a"): 3}
    assert Election.objects.get().worker == second.candidate_id
    assert first.totals is None, "what others sent meanwhile is not sent again"


def test_a_failed_section_is_not_reported_as_zero(minute: Minute, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(metrics, "SECTIONS", [one for one in SECTIONS if one.name != "queues"])
    appsignal.probe(None)
    assert "pgbus_total_depth" not in {key[0] for key in minute.gauges}
    assert ("pgbus_active_processes",) in minute.gauges
