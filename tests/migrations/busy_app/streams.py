"""Two keyed groups handle each entry. One of them enqueues a job of each kind and publishes an event."""

from django.db import connection

from django_pgbus import Stream, __version__, consume, ensures_uniqueness, limits_concurrency, publish, subscribe, task

numbers = Stream("numbers")


def record(kind, number):
    """Store a call that lasts long enough to overlap with another."""
    with connection.cursor() as cursor:
        cursor.execute(
            "INSERT INTO calls SELECT %s, %s, %s, statement_timestamp(), clock_timestamp() FROM pg_sleep(0.02)",
            [kind, number, __version__],
        )


@task
def plain(number, key):
    record("plain", number)


@ensures_uniqueness(key="one", strategy="while_executing")
@task
def unique(number, key):
    record("unique", number)


@limits_concurrency(to=2, key="two")
@task
def limited(number, key):
    record("limited", number)


@limits_concurrency(to=1, key=lambda number, key: f"line {key}", ordered=True)
@task
def ordered(number, key):
    record("ordered", number)


@subscribe("counted.old", queue_name="@old")
def on_counted_for_old(event):
    record("event", event.payload)


@subscribe("counted.new", queue_name="@new")
def on_counted_for_new(event):
    record("event", event.payload)


@consume(numbers, group="plain", key=lambda entry: entry.payload["key"])
def follow(entry):
    record("entry", entry.payload["number"])


@consume(numbers, group="transactional", key=lambda entry: entry.payload["key"], transactional=True)
def fan_out(entry):
    number, key, queue = (entry.payload[name] for name in ("number", "key", "queue"))
    record("transactional entry", number)
    for job in (plain, unique, limited, ordered):
        job.using(queue_name=queue).enqueue(number, key)
    publish(f"counted.{queue}", number)
