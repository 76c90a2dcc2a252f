"""A call that has just ended does not count as one that the timeout has stopped."""

import asyncio
import contextlib
from datetime import timedelta

from django_pgbus import limits_concurrency, task
from django_pgbus.models import Archived, DeadLetter
from django_pgbus.runtime.execution import thread_calls
from tests.support.queueing import COMMITTED
from tests.support.running import a_worker
from tests.support.waiting import until


@limits_concurrency(to=1, key="pages")
@task(timeout=0.1, max_attempts=1)
async def crawl():
    with contextlib.suppress(asyncio.CancelledError):
        await asyncio.Event().wait()
    await crawl.using(run_after=timedelta(hours=1)).aenqueue()


@COMMITTED
def test_a_job_with_a_key_succeeds_if_it_returns_before_its_last_call_is_reported_as_ended(monkeypatch):
    pause, note_end = thread_calls._Run.pause, thread_calls._Run._note_end

    async def note_ends_and_pause(run):
        for call in run.calls.copy():
            if call.future.done():
                note_end(run, call)
        await pause(run)

    monkeypatch.setattr(thread_calls._Run, "_note_end", lambda run, call: None)
    monkeypatch.setattr(thread_calls._Run, "pause", note_ends_and_pause)
    job = crawl.enqueue()
    with a_worker():
        until(lambda: Archived.objects.exists() or DeadLetter.objects.exists())
    job.refresh()
    assert job.status == "SUCCESSFUL"
