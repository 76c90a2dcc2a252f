"""A web process of one release. Each line of its input is a JSON list of a command and its arguments."""

import json
import sys
from importlib import import_module

import django
from django.core.management import call_command

from tests.processes.support.deploying.table import JOBS, Row

TASK_PREFIXES = {"task": "added", "argument": "grown", "removed": "removed", "renamed": "after", "rollback": "after"}


def task_named(name):
    return getattr(import_module("tests.processes.support.deploying.tasks"), name)


def migrate():
    call_command("migrate", verbosity=0)


def enqueue(name, queue):
    task_named(name).using(queue_name=queue).enqueue()


def send_jobs(*fields):
    from django_pgbus import publish

    row = Row(*fields)
    keywords = {"extra": 1} if row.change == "argument" else {}
    for number in range(JOBS):
        if row.change == "handler":
            publish(row.rule, [str(row), number])
        else:
            task_named(f"{TASK_PREFIXES[row.change]}_{row.rule}").enqueue(str(row), number, **keywords)


COMMANDS = {"migrate": migrate, "enqueue": enqueue, "send_jobs": send_jobs}

if __name__ == "__main__":
    django.setup()
    for line in sys.stdin:
        command, *arguments = json.loads(line)
        COMMANDS[command](*arguments)
        print("done", flush=True)
