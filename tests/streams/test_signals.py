"""First calls and retries are reported alike by a worker and by consume_stream()."""

from __future__ import annotations

import pytest

from django_pgbus import signals
from django_pgbus.streams.consuming.loop import StreamLoop
from django_pgbus.testing import consume_stream
from tests.streams.producing import followed
from tests.support.consumer_groups import COMMITTED_WITH_AUTH, at_once, run_consumer_groups
from tests.support.ranges import a_group, a_stream
from tests.support.sessions import execute
from tests.support.signals import record_signal
from tests.support.waiting import until

pytestmark = [pytest.mark.usefixtures("_only_declared_groups"), *COMMITTED_WITH_AUTH]


def fails(entry):
    raise ValueError


def inline():
    consume_stream("ledger", raise_failures=False)


@pytest.mark.parametrize("transactional", [False, True])
@pytest.mark.parametrize("run", [run_consumer_groups, inline])
def test_each_failed_attempt_is_signalled_once(run, transactional):
    sent = []

    def receive(*, signal, sender, **kwargs):
        sent.append((signal, sender))

    signals.entry_failed.connect(receive)
    signals.entry_dead_lettered.connect(receive)
    a_stream(entries=1)
    a_group(fails, max_attempts=3, backoff=at_once, transactional=transactional)
    run()
    assert sent == [
        (signals.entry_failed, StreamLoop),
        (signals.entry_failed, None),
        (signals.entry_dead_lettered, None),
    ]


def test_a_single_retry_is_not_signalled_as_a_range():
    ranges, _receiver = record_signal(signals.range_handled)
    a_stream(entries=1)
    a_group(fails, max_attempts=3, backoff=at_once)
    run_consumer_groups()
    assert [(one["entries"], one["failed"]) for one in ranges] == [(0, 1)]


def test_a_retry_is_signalled_before_the_next_call_which_may_end_the_process():
    dead, _receiver = record_signal(signals.entry_dead_lettered)
    a_stream(entries=1)
    with followed(a_group(fails, max_attempts=2, backoff=3600)) as worker:
        worker.until_handled(1)
        execute("UPDATE pgbus_stream_exceptions SET due_at = now()")
        worker.steps()
        until(lambda: worker.runner.unwritten_results)
        assert len(dead) == 1
