"""A web process. It reads one request a line, such as `["send", 3, true]`, and answers each with an empty line."""

import json
import sys
import time
import uuid
from importlib import import_module
from pathlib import Path

import django
from django.core.management import call_command
from django.db import InterfaceError, OperationalError, connection, transaction
from recording import RELEASE, execute

import django_pgbus

TRAFFIC = json.loads(Path("traffic.json").read_text())
PER_ROUND = 10  # numbers that each subject can use in a round
SENT = "INSERT INTO deploy_sent VALUES (%s, %s, %s, %s, %s, %s, %s) RETURNING 1"


def enqueue(item, number):
    return getattr(import_module("shop.tasks"), item["function"]).enqueue(number).id


def alternate(item, number):
    return enqueue({"function": item["function"] + "_twin" * (number % 2)}, number)


def publish(item, number):
    def once(number):
        event_id = uuid.uuid5(uuid.NAMESPACE_OID, f"{item['subject']} {number}")
        django_pgbus.publish(f"{item['subject']}.{item['topic']}", number, event_id=event_id)
        return event_id

    # An idempotent handler must also skip an event that it has handled under its other name.
    if item["repeats"] and number >= 2 * PER_ROUND:
        once(number - 2 * PER_ROUND)
    return once(number)


def append(item, number):
    return import_module("shop.streams").ledger.append([item["subject"], number])


def send(round_number, in_bursts):
    """Send something to each subject, and record it in the same transaction."""
    for item in TRAFFIC:
        first = round_number * PER_ROUND + (item["topic"] == "second")
        way = {"enqueue": enqueue, "alternate": alternate, "publish": publish, "append": append}[item["way"]]
        try:
            with transaction.atomic():
                for number in range(first, first + (item["burst"] if in_bursts else 1)):
                    began = time.time()
                    reference = str(way(item, number))
                    execute(SENT, item["subject"], number, item["topic"], RELEASE, reference, began, time.time())
        except (OperationalError, InterfaceError):
            if not Path("../restarted").exists():
                raise
            connection.close()


def set_limit(key, to):
    django_pgbus.set_concurrency_limit(key, to)


def cancel(job_id):
    call_command("pgbus", "cancel", job_id, stdout=sys.stderr)


if __name__ == "__main__":
    django.setup()
    import_module("shop.tasks")
    for line in sys.stdin:
        name, *arguments = json.loads(line)
        {"send": send, "set_limit": set_limit, "cancel": cancel}[name](*arguments)
        connection.close()
        print(flush=True)
