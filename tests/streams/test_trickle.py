"""What a worker sends for occasional stream entries, and that claiming without a probe skips nothing."""

from __future__ import annotations

import pytest

from django_pgbus.streams import groups, logs
from django_pgbus.streams.consuming import claiming, leases, loop
from tests.streams.producing import append, cursor, followed
from tests.support.ranges import Claimer, a_group, a_stream, empty_registries
from tests.support.sessions import execute, sessions
from tests.support.waiting import until

pytestmark = [
    pytest.mark.usefixtures("long_server_uptime"),
    pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"]),
]

seen: list[int] = []


def takes(entry):
    seen.append(entry.position)


@pytest.fixture
def stream():
    seen.clear()
    with empty_registries():
        logs.forget()
        yield a_stream(entries=1)
        logs.forget()


@pytest.fixture
def worker(stream, monkeypatch):
    """A stream loop that has handled the first entry and has no timer due."""
    monkeypatch.setattr(claiming, "PROGRESS_WRITE_SECONDS", 3600.0)
    monkeypatch.setattr(loop, "CHECKPOINT_SECONDS", 3600.0)  # A round that finds the handler busy starts this timer.
    with followed(a_group(takes)) as worker:
        worker.until_handled(1)
        worker.steps()
        yield worker


@pytest.fixture
def sent(worker, monkeypatch):
    """The probes, claims and commits of the worker from now on."""
    calls = []

    def record(module, name):
        original = getattr(module, name)
        monkeypatch.setattr(module, name, lambda *args, **kwargs: calls.append(name) or original(*args, **kwargs))

    record(groups, "probe")
    record(leases, "claim")
    record(leases, "commit")
    return calls


def notify(worker, stream, *, keep_polling=False):
    """Deliver a notification and run the loop until the handler is idle. Return the seconds that it would wait next."""
    worker.follower.on_notifications([stream.id()], keep_polling=keep_polling)
    waits = []

    def is_idle():
        waits.append(worker.session.do(worker.follower.step))
        return waits[-1] > 0 and not worker.runner.held() and not worker.runner.busy

    until(is_idle)
    return waits[-1]


def test_a_notified_entry_costs_one_claim_and_one_commit(worker, stream, sent):
    for _ in range(3):
        append(stream)
        assert notify(worker, stream) > 30
    assert seen == [1, 2, 3, 4]
    assert sent == ["claim", "commit"] * 3


def test_the_notification_of_a_busy_producer_starts_polling(worker, stream, sent):
    append(stream)
    notify(worker, stream, keep_polling=True)
    assert sent[0] == "probe"
    assert worker.runner.fast_poll_until > 0


def test_a_worker_that_lost_an_entry_to_another_probes_before_its_next_claim(worker, stream, sent):
    append(stream)
    assert Claimer().poll() == [2]
    notify(worker, stream)
    sent.clear()
    append(stream)
    notify(worker, stream)
    until(lambda: worker.session.do(worker.follower.step) and 3 in seen)
    assert sent[0] == "probe"
    assert seen == [1, 3]


def test_a_claim_without_a_probe_waits_for_an_uncommitted_entry(worker, stream):
    with sessions() as slow:
        slow.open()
        slow.do(append, stream)
        append(stream)
        assert notify(worker, stream) < 1, "the worker keeps checking the gap"
        assert (seen, cursor()[0]) == ([1], 1)
        slow.commit()
    notify(worker, stream)
    assert seen == [1, 2, 3]


def test_a_claim_without_a_probe_respects_a_pause(worker, stream):
    groups.pause("ledger", "totals")
    append(stream)
    notify(worker, stream)
    assert (seen, worker.runner.paused) == ([1], True)


def test_a_claim_without_a_probe_halts_if_the_cursor_is_from_another_cluster(worker, stream):
    execute("UPDATE pgbus_stream_cursors SET epoch = 'other', anchor = NULL")
    append(stream)
    notify(worker, stream)
    assert seen == [1]
    assert worker.runner.halt_reason
