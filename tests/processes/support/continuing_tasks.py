"""Tasks that catch their timeout and enqueue their own next page. Only page 1 times out."""

from __future__ import annotations

import contextlib
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

from django.db import transaction

from django_pgbus import Batch, cancel, debounce, enqueue_many, ensures_uniqueness, limits_concurrency, task
from tests.processes.support.catching_tasks import OPTIONS, askip_an_item, skip_an_item

LATER = timedelta(days=1)


def plainly(own):
    own.enqueue(page=2)


def with_options(own):
    own.using(run_after=LATER, priority=5).enqueue(page=2)


def in_bulk(own):
    enqueue_many(own, [([], {"page": 2}), ([], {"page": 3})])


def in_atomic(own):
    with transaction.atomic():
        plainly(own)


def on_commit(own):
    with transaction.atomic():
        transaction.on_commit(lambda: plainly(own))


def in_batch(own):
    with Batch():
        plainly(own)


def in_thread(own):
    with ThreadPoolExecutor(1) as pool:
        pool.submit(plainly, own).result()


def rolled_back(own):
    with transaction.atomic():
        plainly(own)
        transaction.set_rollback(True)


def rolled_back_to_savepoint(own):
    with transaction.atomic():
        savepoint = (
            transaction.savepoint_create() if hasattr(transaction, "savepoint_create") else transaction.savepoint()
        )
        plainly(own)
        transaction.savepoint_rollback(savepoint)


def before_a_rollback(own):
    plainly(own)
    rolled_back(own)


def left_uncommitted(own):
    transaction.atomic().__enter__()
    plainly(own)


def marked_for_rollback(own):
    plainly(own)
    transaction.set_rollback(True)


def cancelled(own):
    cancel(own.using(run_after=LATER).enqueue(page=2))


def of_another_task(own):
    coroutine.enqueue(page=2)


def run_page(own, how, page):
    if page != 1:
        return
    if how == "earlier":
        with_options(own)
    skip_an_item()
    if how != "earlier":
        globals()[how](own)


@task(**OPTIONS)
def thread(how="", page=1):
    run_page(thread, how, page)


old_name = thread


@task(**OPTIONS, transactional=True)
def transactional(how="", page=1):
    run_page(transactional, how, page)


@task(**OPTIONS, pool="process")
def child(how="", page=1):
    run_page(child, how, page)


@ensures_uniqueness(key="unique", on_conflict="discard")
@task(**OPTIONS)
def unique(how="", page=1):
    run_page(unique, how, page)


@ensures_uniqueness(key=lambda page: f"page-{page}")
@task(**OPTIONS)
def unique_page(how="", page=1):
    run_page(unique_page, how, page)


@ensures_uniqueness(key="drops", strategy="while_executing", on_conflict="discard")
@task(**OPTIONS)
def drops_at_claim(how="", page=1):
    run_page(drops_at_claim, how, page)


@ensures_uniqueness(key="waits", strategy="while_executing")
@task(**OPTIONS)
def waits_at_claim(how="", page=1):
    run_page(waits_at_claim, how, page)


@debounce(key="debounced", wait=0.05)
@task(**OPTIONS)
def debounced(how="", page=1):
    run_page(debounced, how, page)


async def arun_page(own, how, page):
    if page != 1:
        return
    if how == "earlier":
        await own.using(run_after=LATER).aenqueue(page=2)
    await askip_an_item()
    if how == "plainly":
        await own.aenqueue(page=2)
    elif how != "earlier":
        with contextlib.suppress(LookupError):
            async with Batch():
                await own.aenqueue(page=2)
                if how == "rolled_back":
                    raise LookupError


@task(**OPTIONS)
async def coroutine(how="", page=1):
    await arun_page(coroutine, how, page)


@limits_concurrency(to=1, key="limited")
@task(**OPTIONS)
async def limited_coroutine(how="", page=1):
    await arun_page(limited_coroutine, how, page)


@task(**OPTIONS, transactional=True)
def sync_decorator(how="", page=1):
    return arun_page(sync_decorator, how, page)


SUCCEED = [
    *((thread, how.__name__) for how in (plainly, with_options, in_bulk, in_atomic, on_commit, in_batch, in_thread)),
    (thread, "before_a_rollback"),
    (transactional, "plainly"),
    (child, "plainly"),
    (child, "in_thread"),
    (unique_page, "plainly"),
    (drops_at_claim, "with_options"),
    (waits_at_claim, "plainly"),
    (debounced, "plainly"),
    (coroutine, "plainly"),
    (coroutine, "in_batch"),
    (limited_coroutine, "plainly"),
    (sync_decorator, "plainly"),
]
FAIL = [
    *((thread, how.__name__) for how in (rolled_back, rolled_back_to_savepoint, cancelled, of_another_task)),
    (thread, "earlier"),
    (thread, "left_uncommitted"),
    (transactional, "rolled_back"),
    (transactional, "marked_for_rollback"),
    (transactional, "on_commit"),
    (child, "earlier"),
    (child, "rolled_back"),
    (unique, "plainly"),
    (drops_at_claim, "plainly"),
    (coroutine, "earlier"),
    (coroutine, "rolled_back"),
]
