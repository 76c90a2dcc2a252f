"""Inboxes in real worker processes, with a real NATS server."""

from __future__ import annotations

import socket

import pytest

from django_pgbus.brokers.config import get_config
from django_pgbus.brokers.transports import Outgoing, get_transport
from django_pgbus.models import Archived, DeadLetter, InboxState, Message
from tests.brokers import inbox_tasks as tasks
from tests.brokers.inbox_tasks import inbox_settings, job
from tests.processes.support.harness import execute, until

pytestmark = pytest.mark.processes

NOTE = "tests.brokers.killing_tasks.note"


def send(bodies):
    transport = get_transport()
    transport.send([Outgoing(id, f"{transport.config.prefix}.east.jobs.0", body) for id, body in bodies.items()])


def is_all_acknowledged():
    status = get_transport().status(get_config().inboxes["default"].subscription)
    return status.pending == status.unacknowledged == 0


def test_an_inbox_killed_before_or_after_its_commit_stores_one_job_each(runworker, nats_broker, settings, tmp_path):
    settings.PGBUS = inbox_settings({**nats_broker, "ACK_WAIT": 0.5}, TASKS=[NOTE])
    runworker("--queues", "other", pgbus=settings.PGBUS)
    sent = []
    for moment in ("before commit", "after commit"):
        names = [f"first {moment}", moment, f"last {moment}"]
        send({name: job(NOTE, name) for name in names})
        sent += names
        until((tmp_path / f"killed {moment}").exists)
        until(is_all_acknowledged)
        assert sorted(name for (name,) in execute("SELECT payload->'args'->>0 FROM pgbus_messages")) == sorted(sent)
    assert not DeadLetter.objects.exists()


def test_burst_empties_the_inbox_and_runs_its_jobs(runworker, nats_broker, settings):
    settings.PGBUS = inbox_settings(nats_broker)
    send({str(number): job(tasks.ship, number) for number in range(50)})
    assert runworker("--burst", pgbus=settings.PGBUS).wait() == 0
    assert (Archived.objects.count(), Message.objects.count(), InboxState.objects.get().accepted) == (50, 0, 50)
    until(is_all_acknowledged)


@pytest.mark.release
def test_a_worker_runs_its_jobs_and_exits_while_the_broker_is_silent(runworker):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        broker = {"SERVERS": [f"nats://127.0.0.1:{silent.getsockname()[1]}"], "TIMEOUT": 0.2}
        tasks.ship.enqueue()
        assert runworker("--burst", pgbus=inbox_settings(broker)).wait() == 1
        assert Archived.objects.count() == 1
        tasks.ship.enqueue()
        worker = runworker(pgbus=inbox_settings({**broker, "TIMEOUT": 300}))
        until(lambda: Archived.objects.count() == 2)
        assert worker.stop() == 0
