"""The workload. `tests/real_site/expected.py` lists what each feature must record."""

import asyncio
import multiprocessing
import os
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from datetime import timedelta
from multiprocessing.pool import ThreadPool

import celery
from asgiref.sync import async_to_sync, sync_to_async
from django.conf import settings
from django.db import OperationalError, transaction

import django_pgbus as pgbus
from django_pgbus import task, workflows
from tests.real_site.project.celery import app
from tests.real_site.project.shop.models import Effect

FEATURES = {}
ledger = pgbus.Stream("ledger")


def feature(start):
    """Register a function that enqueues the jobs of a feature, under its name without `start_`."""
    FEATURES[start.__name__.removeprefix("start_")] = start
    return start


def record(name, value):
    Effect.objects.create(feature=name, value=value)


async def arecord(name, value):
    await Effect.objects.acreate(feature=name, value=value)


def at_once(exception, task_result):
    return 0


def attempt():
    return pgbus.current_job().attempt


@task
def plain(value):
    record("tasks", value)


@task(transactional=True, max_attempts=2, backoff=at_once)
def transactional():
    record("tasks", f"transactional, attempt {attempt()}")
    plain.enqueue(f"child of attempt {attempt()}")
    if attempt() == 1:
        raise ValueError("retried")


@feature
def start_tasks():
    plain.enqueue("plain")
    pgbus.enqueue_many(plain, [(["many 1"], {}), (["many 2"], {})])
    transaction.on_commit(lambda: plain.enqueue("on commit"))
    transactional.enqueue()
    pgbus.cancel(plain.using(run_after=timedelta(days=1)).enqueue("cancelled"))


@task
async def coroutine():
    await arecord("async", "orm")
    await arecord(
        "async", await Effect.objects.filter(feature="async", value="orm").values("value").distinct().acount()
    )
    await arecord("async", await asyncio.to_thread(str, "to_thread"))
    await sync_to_async(record, thread_sensitive=False)("async", "sync_to_async")
    process = await asyncio.create_subprocess_exec("echo", "subprocess", stdout=subprocess.PIPE)
    await arecord("async", (await process.communicate())[0].decode().strip())
    await event_loops.aenqueue()


@task
def event_loops():
    asyncio.run(arecord("async", "asyncio.run"))
    async_to_sync(arecord)("async", "async_to_sync")


@feature
def start_async():
    async_to_sync(coroutine.aenqueue)()


def record_in_thread(value, errors):
    """Keep an error for the job. Python would only print it, so a job would succeed after a refused connection."""
    try:
        record("threads", value)
    except OperationalError as error:
        errors.append(error)


class Subclass(threading.Thread):
    def __init__(self, errors):
        super().__init__()
        self.errors = errors

    def run(self):
        record_in_thread("subclass", self.errors)


shared_pool = ThreadPoolExecutor(2)


@task
def threads():
    errors = []
    for thread in (
        threading.Thread(target=record_in_thread, args=("target", errors)),
        threading.Timer(0, record_in_thread, ("timer", errors)),
        Subclass(errors),
    ):
        thread.start()
        thread.join()
        if errors:
            raise errors[0]


@task
def thread_pools():
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(record, ["threads"] * 2, ["pool 1", "pool 2"]))
    shared_pool.submit(record, "threads", value="shared pool").result()
    with ThreadPool(1) as pool:
        pool.apply(record, ("threads", "ThreadPool"))


@feature
def start_threads():
    threads.enqueue()
    thread_pools.enqueue()


@task
def processes():
    with ProcessPoolExecutor(1, mp_context=multiprocessing.get_context("spawn")) as pool:
        record("processes", pool.submit(pow, 2, 10).result())
    record("processes", subprocess.check_output([sys.executable, "-S", "-c", "print('program')"], text=True).strip())


@feature
def start_processes():
    processes.enqueue()


@task(max_attempts=2, backoff=at_once)
def failing():
    record("failures", f"attempt {attempt()}")
    raise ValueError("task")


@task(max_attempts=1)
async def failing_coroutine():
    raise ValueError("coroutine")


@task(max_attempts=1)
def failing_in_pool():
    shared_pool.submit(fail, "pool").result()


def fail(message):
    raise ValueError(message)


@task(max_attempts=1, timeout=0.5)
def too_slow():
    while True:
        time.sleep(0.05)


@task
def snoozing():
    if not Effect.objects.filter(feature="failures", value="snoozed").exists():
        record("failures", "snoozed")
        raise pgbus.Snooze(0.1)
    record("failures", "woke")


@feature
def start_failures():
    for each in (failing, failing_coroutine, failing_in_pool, too_slow, snoozing):
        each.enqueue()


@pgbus.ensures_uniqueness(key=lambda value: "one")
@task
def unique(value):
    record("limits", value)


@pgbus.limits_concurrency(to=1, key=lambda number: "slot")
@task
def limited(number):
    record("limits", f"limited {number}")


@pgbus.limits_rate(to=1, per=0.2, key=lambda number: "rate")
@task
def rated(number):
    record("limits", f"rated {number}")


@pgbus.debounce(key=lambda revision: "index", wait=0.1)
@task
def debounced(revision):
    record("limits", f"debounced {revision}")


@feature
@transaction.atomic
def start_limits():
    unique.enqueue("unique")
    try:
        unique.enqueue("duplicate")
    except pgbus.JobNotUnique:
        record("limits", "refused")
    for number in (1, 2):
        for each in (limited, rated, debounced):
            each.enqueue(number)


@pgbus.limits_concurrency(to=1, key=lambda number: "account", ordered=True)
@task(backoff=at_once)
def ordered(number):
    if number == attempt() == 1:
        raise ValueError("retried")
    record("ordered", [number, Effect.objects.filter(feature="ordered").count()])


@feature
def start_ordered():
    for number in (1, 2, 3):
        ordered.enqueue(number)


@pgbus.circuit_breaker(on=ConnectionError, after=1)
@task(backoff=at_once)
def guarded():
    if not Effect.objects.filter(feature="breakers").exists():
        record("breakers", "down")
        raise ConnectionError("retried")
    record("breakers", "up")


@feature
def start_breakers():
    guarded.enqueue()


@task(max_attempts=1)
def member(succeeds):
    if not succeeds:
        raise ValueError("batch member")


@task
def batch_finished(batch):
    record("batches", [batch["succeeded"], batch["total"]])


@feature
def start_batches():
    with pgbus.Batch("Orders", on_finish=batch_finished):
        for succeeds in (True, True, False):
            member.enqueue(succeeds)


@task
def double(number):
    return 2 * number


@task
def chain_end(number):
    record("workflows", f"chain {number}")


@task
def workflow():
    workflows.step("first", lambda: record("workflows", "step"), atomic=True)
    workflows.sleep("pause", 0.1)
    doubled = workflows.gather("children", [(double, [1]), (double, [2])])
    message = workflows.receive("paid", key="paid")
    workflows.step("last", lambda: record("workflows", [doubled, message]), atomic=True)


@feature
def start_workflows():
    workflows.chain(double, double, chain_end).enqueue(3)
    workflow.enqueue()
    workflows.send("paid", "message")


@task
def scheduled():
    pgbus.unschedule("once")
    record("schedules", pgbus.current_slot() is not None)


@feature
def start_schedules():
    pgbus.schedule("once", scheduled, every=1, overlap="skip")


@pgbus.subscribe("orders.*", idempotent=True)
def on_order(event):
    record("events", event.payload)


@pgbus.subscribe("orders.created")
async def on_order_async(event):
    await arecord("events", f"async {event.payload}")


@pgbus.subscribe("orders.created", max_attempts=1)
def on_order_failing(event):
    raise ValueError("event handler")


@feature
def start_events():
    pgbus.publish("orders.created", "order")


@pgbus.consume(ledger, group="sync", transactional=True)
def on_entry(entry):
    record("streams", entry.payload)


@pgbus.consume(ledger, group="async", max_attempts=1)
async def on_entry_async(entry):
    if entry.payload == 1:
        raise ValueError("stream handler")
    await arecord("streams", f"async {entry.payload}")


@feature
def start_streams():
    ledger.append_many([1, 2])


@task
def progressing():
    pgbus.report_progress(1, 4, "Importing")
    while (progress := pgbus.get_progress(pgbus.current_job().id)) is None:
        time.sleep(0.05)
    record("progress", progress.percent)


@feature
def start_progress():
    progressing.enqueue()


@app.task
def celery_record(value):
    shared_pool.submit(record, "celery", value).result()


@app.task
def celery_add(first, second):
    return first + second


@app.task(bind=True)
def celery_retried(self):
    if not self.request.retries:
        raise self.retry(exc=ValueError("retried"), countdown=0)
    record("celery", "retried")


@app.task
def celery_failing():
    raise ValueError("celery")


@feature
def start_celery():
    celery_record.delay("plain")
    (celery_add.s(1, 2) | celery_record.s()).delay()
    celery.chord([celery_add.s(1, 1), celery_add.s(2, 2)])(celery_record.s())
    celery_retried.delay()
    celery_failing.delay()


def crash():
    os.kill(os.getpid(), signal.SIGKILL)


@task(queue_name="crashes", max_attempts=1)
def failing_before_crash():
    raise ValueError("before a crash")


@task(queue_name="crashes", max_attempts=2, backoff=at_once)
def crashing():
    crash()


@app.task(queue="crashes")
def celery_crashing():
    crash()


if settings.POOL == "process":

    @feature
    @transaction.atomic
    def start_crashes():
        """One child runs this queue, so the first crash ends the child that has just reported two failures."""
        failing_before_crash.enqueue()
        failing_before_crash.enqueue()
        crashing.enqueue()
        celery_crashing.delay()
