"""One consumer of each kind. A call writes its effect, and then waits for as long as the test holds its position."""

from functools import partial

from asgiref.sync import sync_to_async
from django.db import connections, transaction

from django_pgbus import Snooze, consume
from tests.processes.support.tasks import record, sleep

snoozed = set()


def wait_and_disconnect(position):
    sleep(str(position), 0)
    connections.close_all()  # As behind a pooler, no error tells the next call that the server has changed.


def book(group, entry):
    record(group, str(entry.position))
    transaction.on_commit(partial(wait_and_disconnect, entry.position))


def one_key(entry):
    return "key"


@consume("orders", group="plain")
def plain(entry):
    book("plain", entry)


@consume("orders", group="keyed", key=one_key)
def keyed(entry):
    book("keyed", entry)


@consume("orders", group="async")
async def awaited(entry):
    await sync_to_async(book)("async", entry)


@consume("orders", group="transactional", transactional=True)
def transactional(entry):
    book("transactional", entry)


@consume("orders", group="backlog", key=one_key)
def backlog(entry):
    if not snoozed:
        snoozed.add(entry.position)
        raise Snooze(0)
    book("backlog", entry)


@consume("orders", group="retries", backoff=lambda *args: 0)
def retries(entry):
    if entry.attempt == 1:
        raise ValueError
    book("retries", entry)
