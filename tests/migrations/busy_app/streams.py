"""Each entry is handled by two keyed groups. Every tenth also leads to a job and an event."""

from django.db import connection

from django_pgbus import Stream, consume, publish, subscribe, task

numbers = Stream("numbers")


def record(kind, number):
    with connection.cursor() as cursor:
        cursor.execute("INSERT INTO calls VALUES (%s, %s)", [kind, number])


@task
def job(number):
    record("job", number)


@subscribe("counted")
def on_counted(event):
    record("event", event.payload["number"])


@consume(numbers, group="plain", key=lambda entry: entry.payload % 50)
def plain(entry):
    record("plain", entry.payload)


@consume(numbers, group="transactional", key=lambda entry: entry.payload % 50, transactional=True)
def transactional(entry):
    record("transactional", entry.payload)
    if entry.payload % 10 == 0:
        job.enqueue(entry.payload)
        publish("counted", {"number": entry.payload})
