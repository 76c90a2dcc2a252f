"""A stream handler raises TryLater: its entries are handed back uncounted, and its group backs off."""

from __future__ import annotations

import asyncio
import pickle
import threading
from datetime import timedelta

import pytest
from django.contrib.auth.models import Group

from django_pgbus import TryLater, signals, task
from django_pgbus.models import Delayed, EntryException, RangeLease
from django_pgbus.observability.mcp.tools import streams as mcp_streams
from django_pgbus.operations.doctor import streams as doctor
from django_pgbus.operations.reporting.job_status import read_snapshot
from django_pgbus.operations.reporting.streams import GroupStatus, blockers, status_of
from django_pgbus.runtime.execution import backoff
from django_pgbus.runtime.plugins.findings import Grade
from django_pgbus.streams import groups, metrics, stats
from django_pgbus.streams.consuming.group_runner import GroupRunner
from django_pgbus.testing import consume_stream
from tests.streams.backoffs import HOUR, heard, pass_the_wait, stored
from tests.support.consumer_groups import (
    ALL_STREAMS,
    all_done,
    as_module_level,
    at_once,
    effects,
    failed,
    numbers,
    run_consumer_groups,
)
from tests.support.factories import WorkerFactory
from tests.support.ranges import a_group, a_stream
from tests.support.running import a_worker, run_burst
from tests.support.sessions import execute
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = [
    pytest.mark.usefixtures("_only_declared_groups"),
    pytest.mark.django_db(transaction=True, available_apps=["django_pgbus", "django.contrib.auth"]),
]


class Service:
    """Records the calls of a handler, and refuses those with an entry in `down`."""

    def __init__(self, *down: int, **options) -> None:
        self.down, self.calls, self.attempts = set(down), [], set()

        @as_module_level
        def handler(given):
            entries = given if isinstance(given, list) else [given]
            self.calls.append(numbers(entries))
            self.attempts |= {entry.attempt for entry in entries}
            if options.get("transactional"):
                Group.objects.bulk_create(Group(name=str(n)) for n in numbers(entries))
            if self.down & set(numbers(entries)):
                raise TryLater("The service is down.", delay=HOUR)

        self.consumer = a_group(handler, **options)

    def recover(self) -> None:
        self.down.clear()
        self.calls.clear()
        pass_the_wait()


@pytest.mark.parametrize("options", [{}, {"transactional": True}, {"key": lambda entry: entry.payload["n"] % 2}])
def test_a_batch_goes_back_whole_and_the_order_holds(options):
    a_stream(entries=8)
    service = Service(2, batch_size=2, max_attempts=1, **options)
    with heard(signals.group_backoff_started) as started, heard(signals.range_reclaimed) as reclaimed:
        for _ in range(4):  # more tries than the reclaims after which a range is split
            pass_the_wait()
            assert run_consumer_groups() == 0
        assert service.calls == [[1, 2]] * 4
        assert (failed(), effects()) == ([], [])
        assert (stored().backoff_reason, stored().backoff_tries) == ("The service is down.", 4)
        service.recover()
        with heard(signals.group_backoff_ended) as ended:
            assert run_consumer_groups() == 0
    assert service.calls == [[1, 2], [3, 4], [5, 6], [7, 8]]
    assert (len(started), len(ended), reclaimed, service.attempts) == (1, 1, [], {1})
    assert (stored().backoff_since, stored().backoff_tries, stored().backoff_reason) == (None, 0, "")
    all_done(8)


def test_finished_entries_stay_finished_and_a_new_worker_waits_too():
    a_stream(entries=4)
    service = Service(3)
    run_consumer_groups()
    run_consumer_groups()
    assert service.calls == [[1], [2], [3]]
    service.recover()
    run_consumer_groups()
    assert service.calls == [[3], [4]]
    all_done(4)


def test_only_the_refused_call_of_a_transactional_handler_is_rolled_back():
    a_stream(entries=3)
    service = Service(2, transactional=True)
    run_consumer_groups()
    assert (service.calls, effects()) == ([[1], [2]], [1])
    service.recover()
    run_consumer_groups()
    assert effects() == [1, 2, 3]


def test_a_running_worker_continues_by_itself():
    stream = a_stream(entries=6)
    calls = []

    @as_module_level
    async def handler(entries):
        calls.append(numbers(entries))

        async def send():
            if len(calls) < 4:
                raise TryLater(delay=0)

        async with asyncio.TaskGroup() as sends:
            sends.create_task(send())

    a_group(handler, batch_size=2, max_attempts=1)
    with a_worker(**{**ALL_STREAMS, "poll": 60}):
        until(lambda: len(calls) == 6 and stored().backoff_since is None)
    assert calls == [[1, 2]] * 4 + [[3, 4], [5, 6]]
    assert stream.lag("totals").entries == 0


def test_entries_are_handed_back_at_shutdown(monkeypatch):
    a_stream(entries=2)
    running, stopped = threading.Event(), threading.Event()

    @as_module_level
    def handler(entries):
        running.set()
        assert stopped.wait(TIMEOUT_SECONDS)
        raise TryLater(delay=HOUR)

    a_group(handler, batch_size=2)
    stop = GroupRunner.stop
    monkeypatch.setattr(GroupRunner, "stop", lambda runner: (stop(runner), stopped.set()))
    with a_worker(**ALL_STREAMS):
        assert running.wait(TIMEOUT_SECONDS)
    assert list(RangeLease.objects.values_list("low", "high", "reclaims")) == [(0, 2, -1)]
    assert stored().backoff_tries == 1


@pytest.mark.parametrize("transactional", [False, True])
def test_try_later_ends_the_search_for_a_failing_entry(transactional):
    a_stream(entries=4)
    calls = []

    @as_module_level
    def handler(entries):
        calls.append(numbers(entries))
        if len(entries) > 1:
            raise ValueError
        if numbers(entries) == [2]:
            raise TryLater(delay=HOUR)

    a_group(handler, batch_size=4, max_attempts=1, transactional=transactional)
    assert run_consumer_groups() == 0
    assert (calls, failed()) == ([[1, 2, 3, 4], [1], [2]], [])
    assert RangeLease.objects.get().low == 1


@pytest.mark.parametrize("transactional", [False, True])
def test_a_retry_entry_keeps_its_attempts_and_its_error(transactional):
    a_stream(entries=1)
    errors = [ValueError(), TryLater(delay=HOUR), TryLater(delay=HOUR)]
    attempts = []

    @as_module_level
    def handler(entry):
        attempts.append(entry.attempt)
        if errors:
            raise errors.pop(0)

    a_group(handler, max_attempts=2, backoff=at_once, transactional=transactional)
    for _ in range(2):
        run_consumer_groups()
        assert [(one.status, one.attempts, one.exception) for one in failed()] == [("ready", 1, "builtins.ValueError")]
        pass_the_wait()
    run_consumer_groups()
    assert attempts == [1, 2, 2, 2]
    assert stored().backoff_since is None
    all_done(1)


@pytest.mark.parametrize("transactional", [False, True])
def test_the_backlog_of_a_key_is_handed_back(transactional):
    left = [2, 3]
    a_stream(entries=3)
    service = Service(2, key=lambda entry: "a", transactional=transactional)
    execute("UPDATE pgbus_stream_cursors SET claimed = 3")
    EntryException.objects.bulk_create(EntryException(group=stored(), position=n, key="a") for n in (1, 2, 3))
    run_consumer_groups()
    assert [(one.position, one.status, one.attempts, one.suspect) for one in failed()] == [
        (n, "ready", 0, False) for n in left
    ]
    service.recover()
    run_consumer_groups()
    assert service.calls == [[n] for n in left]
    all_done(3)


def test_a_backoff_ends_when_no_entry_is_left():
    a_stream()
    Service()
    execute("UPDATE pgbus_stream_groups SET backoff_since = now(), backoff_until = now()")
    run_consumer_groups()
    assert stored().backoff_since is None


@pytest.mark.parametrize("end", [groups.resume, lambda *names: groups.rewind(*names, 0)])
def test_resume_and_rewind_end_the_backoff(end):
    a_stream(entries=2)
    service = Service(1)
    consume_stream("ledger")
    service.down.clear()
    with heard(signals.group_backoff_ended) as ended:
        assert end("ledger", "totals")
    assert (len(ended), stored().backoff_until) == (1, None)
    assert consume_stream("ledger") == 2


def test_consume_stream_stops_at_try_later_and_can_skip_the_wait():
    a_stream(entries=3)
    service = Service(2)
    assert consume_stream("ledger", include_delayed=True) == 1
    service.down.clear()
    assert consume_stream("ledger") == 0
    assert consume_stream("ledger", include_delayed=True) == 2
    assert (service.calls, stored().backoff_since) == ([[1], [2], [2], [3]], None)
    all_done(3)


def test_the_reason_is_masked_and_bounded():
    a_stream().append({"token": "s3cr3t-value"})

    @as_module_level
    def handler(entry):
        raise TryLater(f"nats://me:hunter2@host\x00\n refused {entry.payload['token']} \ud800" + "x" * 5000)

    a_group(handler, sensitive=["token"])
    with heard(signals.group_backoff_started) as started:
        consume_stream("ledger")
    reason = stored().backoff_reason
    assert started[0]["reason"] == reason
    assert ("host refused" in reason, "s3cr3t" in reason, "hunter2" in reason) == (True, False, False)
    assert reason.isprintable()
    assert len(reason) <= 300


@task(max_attempts=1)
def calls_a_service():
    raise TryLater(delay=HOUR)


def test_a_job_is_snoozed():
    calls_a_service.enqueue()
    assert run_burst() == 0
    assert list(Delayed.objects.values_list("attempts", "reason")) == [(0, "snoozed")]


@pytest.mark.parametrize(("deliveries", "longest"), [(1, 1), (3, 4), (10**6, 30)])
def test_the_wait_of_a_job_grows(deliveries, longest):
    assert 0.75 * longest <= backoff.snooze_seconds(TryLater(), deliveries) <= longest


def test_operators_see_the_backoff():
    a_stream(entries=3)
    Service(1)
    consume_stream("ledger")
    execute("UPDATE pgbus_stream_groups SET backoff_since = backoff_since - interval '1 minute'")
    WorkerFactory(streams="ledger/totals")
    stream = stats.named("ledger")
    (group,) = stream.groups
    assert (status_of(group, followed=True), blockers(group)) == (GroupStatus.BACKING_OFF, [])
    assert status_of(group, followed=False) is GroupStatus.NO_WORKER
    assert stats.alarms().backing_off == ("ledger/totals",)
    info = mcp_streams._group(stream, group, read_snapshot())
    assert (info.backoff_reason, info.backoff_since) == ("The service is down.", stored().backoff_since)
    assert {metric.name: metric.value(group) for metric in metrics.OF_GROUPS}[
        "pgbus_stream_group_backoff_seconds"
    ] >= 60
    assert [found.grade for found in doctor.check() if "The service is down." in repr(found)] == [Grade.WARN]


@pytest.mark.parametrize("delay", [-1, "3", float("nan"), True, timedelta(days=2)])
def test_an_invalid_delay_is_refused(delay):
    with pytest.raises(ValueError, match="delay"):
        TryLater(delay=delay)


@pytest.mark.parametrize("delay", [-1, float("nan"), timedelta(days=2)])
def test_an_invalid_delay_is_not_taken_for_a_reason(delay):
    with pytest.raises(ValueError, match="delay"):
        TryLater(delay)


@pytest.mark.parametrize(
    ("error", "reason", "seconds"),
    [
        (TryLater(60), "", 60),
        (TryLater(0), "", 0),
        (TryLater(timedelta(seconds=1.5)), "", 1.5),
        (TryLater(delay=60), "", 60),
        (TryLater("down"), "down", None),
        (TryLater(reason="down", delay=60), "down", 60),
        (TryLater(429, delay=60), "429", 60),
    ],
)
def test_the_first_argument_is_a_delay_or_a_reason(error, reason, seconds):
    for copy in (error, pickle.loads(pickle.dumps(error))):
        assert (copy.reason, copy.seconds) == (reason, seconds)


def test_a_number_sets_the_wait_of_a_group():
    @as_module_level
    def handler(entry):
        raise TryLater(HOUR)

    a_stream(entries=1)
    a_group(handler)
    with heard(signals.group_backoff_started) as started:
        run_consumer_groups()
    assert [(one["reason"], one["delay"]) for one in started] == [("", 3600)]


def test_the_longest_delay_of_an_exception_group_counts():
    inner = ExceptionGroup("", [TryLater(delay=9), ValueError()])
    assert backoff.snooze_seconds(ExceptionGroup("", [TryLater(), inner, TryLater(delay=2)]), 1) == 9
    assert backoff.snooze_seconds(ExceptionGroup("", [ValueError()]), 1) is None
