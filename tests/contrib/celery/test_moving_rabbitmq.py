"""`celery migrate` moves waiting messages between RabbitMQ and pgbus."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from unittest import mock

import pytest
from kombu import Connection, Consumer, Exchange, Queue

from django_pgbus.models import Delayed
from django_pgbus.testing import run_enqueued
from tests.contrib.celery.app import app
from tests.contrib.celery.commands import FAR, jobs, migrate
from tests.contrib.celery.tasks import add, echo
from tests.support.rabbitmq_server import rabbitmq_server
from tests.support.waiting import until

delays = pytest.importorskip("kombu.transport.native_delayed_delivery")
pytestmark = [pytest.mark.release, pytest.mark.django_db, pytest.mark.timeout(600)]
LEVELS = [delays.level_name(level) for level in range(28)]
MAIL = "mail.celery"  # Celery's binding for the queue "celery" also matches this name.


@pytest.fixture(scope="module")
def url():
    with rabbitmq_server() as url:
        yield url


class Rabbit:
    def __init__(self, connection, celery_conf):
        self.connection, self.channel, self.celery_conf = connection, connection.default_channel, celery_conf

    def configure(self, kind="quorum", exchange="topic", keys=("celery", MAIL), **arguments):
        arguments["x-queue-type"] = kind
        self.queues = [
            Queue(name, Exchange("tasks", exchange), key, queue_arguments=arguments)
            for name, key in zip(("celery", MAIL), keys, strict=True)
        ]
        self.celery_conf(task_queues=self.queues)
        for queue in self.queues:
            queue(self.channel).declare()

    def declare_delays(self):
        """Do what a starting Celery worker does."""
        delays.declare_native_delayed_delivery_exchanges_and_queues(self.connection, "quorum")
        for queue in self.queues:
            delays.bind_queue_to_native_delayed_delivery_exchange(self.connection, queue)

    def send(self, task=add, args=(1, 2), **options):
        # Celery decides about the delay queues by the app's own broker.
        with mock.patch.object(app.producer_pool.connections.connection.transport, "driver_type", "amqp"):
            return task.apply_async(args, connection=self.connection, **options)

    def expect(self, count, *names):
        def ready():
            return sum(self.channel.queue_declare(name, passive=True).message_count for name in names)

        until(lambda: ready() == count, seconds=60, pause=0.05)
        assert ready() == count


@pytest.fixture
def rabbit(url, celery_conf):
    with Connection(url, transport_options={"confirm_publish": True}) as connection:
        yield Rabbit(connection, celery_conf)
        for name in ("celery", MAIL, *LEVELS):
            connection.default_channel.queue_delete(name)
            connection.default_channel.exchange_delete(name)
        connection.default_channel.exchange_delete("tasks")


@pytest.mark.parametrize(("kind", "exchange"), [("classic", "direct"), ("quorum", "topic"), ("quorum", "direct")])
def test_delayed_tasks_go_there_and_back(url, rabbit, kind, exchange):
    rabbit.configure(kind, exchange)
    if exchange == "topic":
        rabbit.declare_delays()
    eta = datetime.now(UTC) + timedelta(hours=1)
    sent = [rabbit.send(), rabbit.send(eta=eta, compression="zlib"), rabbit.send(eta=eta, queue=MAIL)]
    rabbit.expect(1 if exchange == "topic" else 3, "celery", MAIL)

    def move_to_pgbus():
        done = migrate(url, "pgbus://", "-a")
        assert (done.exit_code, len(jobs()), "Left" in done.output) == (0, 3, False), done.output
        on_time = Delayed.objects.filter(due_at__range=(eta, eta + timedelta(minutes=1)))  # Celery recomputes the eta.
        assert {job.queue for job in on_time} == {"celery", MAIL}

    move_to_pgbus()
    assert (migrate("pgbus://", url, "-a").exit_code, jobs()) == (0, [])
    rabbit.expect(1 if kind == "quorum" else 3, "celery", MAIL)
    move_to_pgbus()
    run_enqueued(include_delayed=True)
    assert [one.result for one in sent] == [3, 3, 3]


def test_a_task_that_goes_back_reaches_only_its_queue_when_it_is_due(url, rabbit):
    soon = add.apply_async([1, 2], queue=MAIL, countdown=15)
    add.apply_async([1, 2], eta=FAR)  # beyond the longest delay
    rabbit.configure()
    rabbit.declare_delays()
    assert migrate("pgbus://", url, "-a").exit_code == 0
    rabbit.expect(1, MAIL)
    rabbit.expect(0, "celery")
    assert (migrate(url, "pgbus://", "-a").exit_code, len(jobs())) == (0, 2)
    assert not any("x-death" in job.payload for job in jobs())
    run_enqueued(include_delayed=True)
    assert soon.result == 3


def test_tasks_of_other_queues_stay_and_are_reported(url, rabbit):
    rabbit.configure()
    rabbit.send(queue=MAIL)
    rabbit.declare_delays()
    for queue in (MAIL, "celery"):
        rabbit.send(queue=queue, countdown=3600)
    done = migrate(url, "pgbus://", "-a", "-Q", "celery:new")
    assert (done.exit_code, [job.queue for job in jobs()], MAIL in done.output) == (1, ["new"], True)
    rabbit.expect(1, *LEVELS)
    assert (migrate(url, "pgbus://", "-a").exit_code, len(jobs())) == (0, 3)


def test_a_queue_that_only_a_route_names_is_reported(url, rabbit, celery_conf):
    rabbit.configure("classic")
    rabbit.send(queue=MAIL)
    celery_conf(task_queues=rabbit.queues[:1], task_routes={add.name: {"queue": MAIL}})
    assert (MAIL in migrate(url, "pgbus://", "-a").output, jobs()) == (True, [])


def test_a_delayed_task_that_several_queues_would_get_stays(url, rabbit):
    add.apply_async([1, 2], eta=FAR)
    staying = jobs()
    rabbit.configure(keys=("#", "#"))
    rabbit.declare_delays()
    rabbit.send(countdown=3600)
    assert (migrate(url, "pgbus://", "-a").exit_code, jobs()) == (1, staying)
    assert (migrate("pgbus://", url, "-a").exit_code, jobs()) == (1, staying)
    rabbit.expect(1, *LEVELS)


def test_repeated_runs_do_not_use_up_the_deliveries_of_messages_that_stay(url, rabbit):
    rabbit.configure(**{"x-delivery-limit": 2})
    skipped = rabbit.send(compression="zlib")
    for _ in range(5):
        rabbit.send(echo)
    for left in range(5, 0, -1):
        assert migrate(url, "pgbus://", "-a", "--limit=1", "--tasks", echo.name).exit_code == 0
        rabbit.expect(left, "celery")
    migrate(url, "pgbus://", "-a")
    run_enqueued()
    assert skipped.result == 3


def test_a_worker_that_may_hold_tasks_is_reported(url, rabbit):
    rabbit.configure("classic")
    with Consumer(rabbit.channel, rabbit.queues, on_message=lambda message: None):
        rabbit.send(eta=FAR)
        assert ("Left" in migrate(url, "pgbus://", "-a").output, jobs()) == (True, [])


def test_a_queue_with_a_single_active_consumer_is_moved(url, rabbit):
    rabbit.configure(**{"x-single-active-consumer": True})
    rabbit.send()
    assert (migrate(url, "pgbus://", "-a", "--timeout=3").exit_code, len(jobs())) == (0, 1)
