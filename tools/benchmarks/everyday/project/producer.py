"""Create the tables, then enqueue jobs on request. Each request is a JSON line on stdin."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import json
import sys
import time

import django
from django.core.management import call_command
from django.db import transaction


def main() -> None:
    django.setup()
    from tools.benchmarks.everyday.project import jobs

    send = jobs.send
    argument = itertools.count().__next__ if jobs.EMPTY else time.time
    # A backlog is one transaction. With a commit for each job, the worker would begin its turn with as many notifications.
    atomic = jobs.pgqueuer_jobs.atomic if jobs.KIND == "pgqueuer" else transaction.atomic
    call_command("migrate", run_syncdb=True, verbosity=0)
    if jobs.KIND == "pgqueuer":
        asyncio.run(jobs.pgqueuer_jobs.install())
    print("ready", flush=True)
    for line in sys.stdin:
        request = json.loads(line)
        for due in request.get("times", ()):
            time.sleep(max(0, due - time.time()))
            send(argument())
        for sent in request.get("arguments", ()):
            with contextlib.suppress(*jobs.DUPLICATE_ERRORS):
                send(sent)
        if backlog := request.get("backlog"):
            with atomic():
                for _ in range(backlog):
                    send(argument())
        for _ in range(request.get("computations", 0)):
            jobs.compute.delay(time.time())
        print("done", flush=True)


if __name__ == "__main__":
    main()
