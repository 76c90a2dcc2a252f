"""A Celery project moves from Redis to pgbus and back under load, by the steps of the guide "Coming from Celery"."""

from __future__ import annotations

import contextlib
import json
import re
import signal
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

import pytest

from tests.real_site import harness
from tests.real_site.collector import HOST, collecting
from tests.support.redis_server import redis_server
from tests.support.waiting import until

pytest.importorskip("sentry_sdk")
pytestmark = [
    pytest.mark.processes,
    pytest.mark.timeout(300),
    pytest.mark.needs_session("creates a database of its own"),
]

QUEUES = "celery,mail"


class Deployment:
    """The template's processes. Each has the settings of the stage in which it was started."""

    def __init__(self, site, database, stack):
        self.site, self.database, self.stack = site, database, stack
        self.running = {}
        self.port, self.balancer = 0, threading.Lock()
        self.orders, self.closed = 0, threading.Event()

    def start(self, stage, name, command):
        program, *arguments = command.split()
        if program == "celery":
            arguments = ["celery", "-A", "tests.real_site.template.celery_app", *arguments]
        else:
            arguments = ["tests.real_site.project.manage", *arguments]
        self.site.environment["SITE_STAGE"] = stage
        self.running[stage, name] = self.stack.enter_context(self.site.start(f"{stage}-{name}", *arguments))

    def log(self, stage, name):
        return self.site.log(f"{stage}-{name}")

    def run(self, stage, name, command):
        self.start(stage, name, command)
        assert self.running.pop((stage, name)).wait(harness.PATIENCE) == 0
        return self.log(stage, name)

    def stop(self, stage, name, number=signal.SIGTERM):
        process = self.running.pop((stage, name))
        process.send_signal(number)
        assert process.wait(harness.PATIENCE) == 0

    def stop_beat(self, stage):
        """Have beat send itself SIGTERM after its next task. See `record_send()`."""
        self.open(f"stop beat {stage}")
        assert self.running.pop((stage, "beat")).wait(harness.PATIENCE) == 0

    def stop_celery_worker(self, stage):
        """Stop it once it is idle, because Celery 5.3 can record a task that ends during the shutdown as lost."""
        with self.site.start(f"{stage}-drain", "tests.real_site.template.drain", *QUEUES.split(",")) as drain:
            assert drain.wait(harness.PATIENCE) == 0
        self.stop(stage, "worker")

    def until(self, condition):
        def is_met():
            assert not [name for name, process in self.running.items() if process.poll() is not None]
            return condition()

        return until(is_met, seconds=harness.PATIENCE, pause=0.05)

    def deploy_senders(self, stage, old=None):
        """Replace the web server without dropping a request. Two beat processes never run together."""
        self.start(stage, "web", f"manage.py runserver --noreload {HOST}:0")
        if old:
            self.stop_beat(old)
        self.start(stage, "beat", "celery beat -l INFO")
        found = self.until(lambda: re.search(r"server at http://[\d.]+:(\d+)/", self.log(stage, "web")))
        with self.balancer:
            self.port = int(found[1])
        if old:
            self.stop(old, "web", signal.SIGINT)
        self.until(lambda: self.effects("beat", stage))

    def post(self, path):
        with self.balancer:
            assert harness.request(self.port, "POST", path)[0] == 200

    def keep_ordering(self):
        while not self.closed.wait(0.1):
            self.post(f"/order/{self.orders}/")
            self.orders += 1

    def effects(self, kind, stage="%"):
        query = "SELECT value FROM template_effect WHERE kind = %s AND stage LIKE %s ORDER BY id"
        return [value for (value,) in self.database.execute(query, [kind, stage])]

    def open(self, gate):
        self.database.execute("INSERT INTO template_effect (kind, value, stage) VALUES ('gate', %s, '')", [gate])

    def see_working(self, stage, collector):
        """Wait until the worker of this stage has run each kind of task, and has reported a failure."""
        self.post("/broken/")
        self.until(lambda: all(self.effects(kind, stage) for kind in ("shipped", "reminded", "again", "pulse", "link")))
        self.until(lambda: stage in failures(collector))
        assert "template INFO Shipped order" in self.log(stage, "worker")


def print_unfinished(site, redis, collector):
    """Explain a failure of the test. The template's LOGGING disables the loggers that would."""
    with pytest.importorskip("redis").from_url(redis) as client:
        print("Counted parts of the chord:", [client.zrange(key, 0, -1) for key in client.keys("celery-taskset*.j")])
    print("Sent but not run:", set(site.effects("sent")) - set(site.effects("ran")))
    print("Failures:", failures(collector))


def failures(collector):
    return [
        event["exception"]["values"][-1]["value"] if "exception" in event else str(event.get("logentry"))
        for event in collector.sentry_events()
    ]


def test_every_task_runs_once_on_the_way_there_and_back(tmp_path):
    with contextlib.ExitStack() as stack:
        redis = f"{stack.enter_context(redis_server())}/0"
        name, collector = stack.enter_context(harness.new_database()), stack.enter_context(collecting(tmp_path))
        processes = harness.Site(tmp_path, name, collector, ())
        processes.environment |= {"DJANGO_SETTINGS_MODULE": "tests.real_site.template.settings", "SITE_REDIS": redis}
        processes.environment["SITE_PORTS"] += f" {urlsplit(redis).port}"
        site = Deployment(processes, stack.enter_context(harness.connect(name)), stack)
        celery_worker = f"celery worker -l INFO -c 2 -Q {QUEUES} --without-mingle"

        site.run("before", "migrate", "manage.py migrate --run-syncdb")
        site.start("before", "worker", celery_worker)
        site.deploy_senders("before")
        site.post("/begin/")
        load = stack.enter_context(ThreadPoolExecutor(1)).submit(site.keep_ordering)
        stack.callback(site.closed.set)

        # "Switch a running site"
        site.run("switched", "migrate", "manage.py migrate")
        site.see_working("before", collector)
        site.start("switched", "worker", f"manage.py runworker -c 2 -Q {QUEUES}")
        site.deploy_senders("switched", old="before")
        site.stop_celery_worker("before")
        assert "Left" not in site.run("switched", "move", f"celery migrate {redis} pgbus:// --ack-messages -Q {QUEUES}")
        site.open("switched")
        site.see_working("switched", collector)

        # "Go back"
        site.start("back", "worker", celery_worker)
        site.deploy_senders("back", old="switched")
        site.stop("switched", "worker")
        left = site.run("back", "move", f"celery migrate pgbus:// {redis} --ack-messages -Q {QUEUES}")
        assert re.findall(r"Left on the source: (\d+ \w+)", left) == ["1 dead"]
        site.open("back")
        site.see_working("back", collector)

        site.closed.set()
        load.result()
        site.open("end")
        stack.callback(print_unfinished, site, redis, collector)
        site.stop_beat("back")
        site.until(lambda: site.effects("total") and len(set(site.effects("sent")) - set(site.effects("ran"))) == 1)
        site.stop_celery_worker("back")

        assert [run for run, count in Counter(site.effects("ran")).items() if count > 1] == []
        for kind in ("shipped", "reminded"):
            assert sorted(map(int, site.effects(kind))) == list(range(site.orders))
        assert list(map(int, again := site.effects("again"))) == list(range(len(again)))
        assert [site.effects("link", stage) for stage in ("before", "switched", "back")] == [["1"], ["2"], ["3"]]
        assert site.effects("total") == ["111"]
        assert failures(collector) == ["before", "switched", "back"]
        # Only the reminder for next year has not run. It has been to pgbus, and waits in Redis again.
        with pytest.importorskip("redis").from_url(redis) as client:
            [headers] = [
                json.loads(raw)["headers"] for queue in QUEUES.split(",") for raw in client.lrange(queue, 0, -1)
            ]
        assert set(site.effects("sent")) - set(site.effects("ran")) == {f"{headers['id']} 0"}
        assert "next year" in headers["argsrepr"]
