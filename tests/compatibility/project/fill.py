"""Fill an empty database through the public API and real workers. `tests.compatibility.write_dump` runs this."""

import json
import os
import signal
import subprocess
import sys
import time
from datetime import timedelta
from uuid import UUID

import django
from django.core.management import call_command
from django.db import connection
from django.utils import timezone

WORKER = [sys.executable, "-m", "django", "runworker", "--worker-id", "old"]
NOT_MARKED_STARTED = "SELECT id FROM pgbus_messages WHERE NOT started"  # The next heartbeat marks them.


def query(statement):
    with connection.cursor() as cursor:
        cursor.execute(statement)
        return cursor.fetchall() if cursor.description else None


def is_ready_for_kill(calls, scenarios):
    return (
        calls <= {name for (name,) in query("SELECT name FROM app_calls")}
        and not query(NOT_MARKED_STARTED)
        and all(scenario.is_ready_for_kill() for scenario in scenarios if hasattr(scenario, "is_ready_for_kill"))
    )


def kill_worker_during(calls, scenarios):
    """Start a worker, and kill it once these calls have started, so that its leases stay in the tables."""
    supervisor = subprocess.Popen([*WORKER, "--threads=10"], stdout=sys.stderr)
    try:
        deadline = time.monotonic() + 60
        while not is_ready_for_kill(calls, scenarios):
            assert time.monotonic() < deadline, f"The worker did not start all of {calls} within 60 seconds."
            time.sleep(0.1)
    finally:
        supervisor.send_signal(signal.SIGSTOP)  # Otherwise it would requeue the jobs of its killed child.
        for (pid,) in query("SELECT pid FROM pgbus_workers WHERE state = 'running'"):
            os.kill(pid, signal.SIGKILL)
        supervisor.kill()
        supervisor.wait()


def main():
    from upgrade_app import tasks
    from upgrade_app.later import scenarios
    from upgrade_app.streams import ledger

    from django_pgbus import Batch, publish

    def publish_order(topic, number):
        publish(topic, {"order": number}, headers={"origin": "web"}, event_id=UUID(int=number))

    call_command("migrate", verbosity=0)
    query("CREATE TABLE app_calls (id serial PRIMARY KEY, name text NOT NULL, before_upgrade boolean NOT NULL)")

    jobs = {}

    def enqueue(task, name, **kwargs):
        jobs[name] = task.enqueue(name, **kwargs).id

    enqueue(tasks.echo, "archived", value={"total": 12.5})
    enqueue(tasks.tried_once, "dead")
    enqueue(tasks.tried_once, "redriven")
    enqueue(tasks.retried, "retrying")
    enqueue(tasks.snoozed, "snoozed")
    with Batch(description="import", properties={"file": 7}, on_finish=tasks.batch_finished):
        enqueue(tasks.echo, "member succeeded")
        enqueue(tasks.tried_once, "member dead")
        enqueue(tasks.echo.using(run_after=timezone.now() + timedelta(minutes=5)), "member delayed")
    publish_order("orders.handled", 1)
    ledger.append_many([{"number": number} for number in (1, 2, 3, 4)])
    for scenario in scenarios():
        scenario.before_workers(enqueue, jobs)
    subprocess.run([*WORKER, "--burst"], stdout=sys.stderr, timeout=45, check=False)  # Failed jobs make it exit with 1.

    enqueue(tasks.interrupted, "running")
    enqueue(tasks.limited, "slot holder")
    publish_order("orders.interrupted", 2)
    ledger.append({"number": 5})
    running = {"running", "slot holder", "event orders.interrupted {'order': 2} web", "entry 5"}
    for scenario in scenarios():
        if hasattr(scenario, "before_kill"):
            running |= scenario.before_kill(enqueue)
    kill_worker_during(running, scenarios())

    enqueue(tasks.echo, "ready", value=["Zoë", 1, None])
    enqueue(tasks.echo.using(queue_name="mail", priority=10), "ready with priority")
    enqueue(tasks.echo.using(run_after=timezone.now() + timedelta(minutes=5)), "delayed")
    enqueue(tasks.echo.using(run_after=timezone.now() + timedelta(days=30)), "not due")
    enqueue(tasks.unique, "unique")
    enqueue(tasks.limited, "parked 1")
    enqueue(tasks.limited, "parked 2")
    publish_order("orders.handled", 1)  # A duplicate: the completed claim must suppress it.
    publish_order("orders.ready", 3)
    ledger.append_many([{"number": number} for number in (6, 7)])
    for scenario in scenarios():
        scenario.after_workers(enqueue, jobs)

    query("CREATE TABLE app_dump (written_at timestamptz NOT NULL, jobs json NOT NULL)")
    with connection.cursor() as cursor:
        cursor.execute("INSERT INTO app_dump VALUES (now(), %s)", [json.dumps(jobs)])
    print(json.dumps(jobs))


if __name__ == "__main__":
    os.environ["UPGRADE_APP_BEFORE"] = "1"
    django.setup()
    main()
