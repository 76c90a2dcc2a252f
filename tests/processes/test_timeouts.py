"""A run past its timeout is interrupted. If it does not stop, its process is ended and no other job fails."""

from __future__ import annotations

import re

import pytest

from django_pgbus import JobCancelled, TaskTimeout, cancel
from django_pgbus.models import Message, StoredStep
from tests.processes.support import catching_tasks, continuing_tasks, tasks
from tests.processes.support.harness import alive, archived, dead, finished, is_archived, is_dead, runs, until
from tests.processes.support.workers import reported

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])]

TIMEOUT = "django_pgbus.exceptions.TaskTimeout"


def test_past_its_timeout_a_job_is_stopped_and_its_thread_takes_the_next(runworker):
    worker = runworker("--threads=1")
    children = worker.ready()
    endless = tasks.loops_for_ever.enqueue("endless")
    after = tasks.note.enqueue("after")
    until(lambda: is_dead(endless.id) and is_archived(after.id))
    assert dead(endless.id)["errors"][0]["exception"] == TIMEOUT
    assert worker.children() == children
    assert worker.stop() == 0


@pytest.mark.parametrize(
    "task",
    [tasks.ignores_its_timeout, tasks.awaits_in_spite_of_its_timeout, tasks.blocks_the_event_loop],
    ids=["a thread that swallows it", "a coroutine that swallows it", "a blocked event loop"],
)
def test_a_job_that_ignores_its_timeout_ends_its_process_and_the_others_are_requeued(runworker, task):
    worker = runworker("--threads=2", "--grace=0.2", hard_margin=1.0)
    children = worker.ready()
    neighbour = tasks.holds.enqueue("neighbour", 60)
    reported("neighbour")
    endless = task.enqueue("endless")
    until(lambda: is_dead(endless.id))
    assert worker.log.count("endless began") == 1
    letter = dead(endless.id)
    assert (letter["attempts"], [error["exception"] for error in letter["errors"]]) == (1, [TIMEOUT])

    # The neighbour was interrupted in its first attempt, which does not count: this is its first once more.
    until(lambda: runs("neighbour", "began") == 2)
    assert worker.ready() != children
    assert re.search(r"timed out.* 65 .* 2 jobs", worker.log)
    after = tasks.note.enqueue("after")
    until(lambda: is_archived(after.id))
    assert worker.stop() == 0
    assert not is_archived(neighbour.id)
    from tests.processes.support.harness import row

    assert (row(neighbour.id)["attempts"], row(neighbour.id)["errors"]) == (0, None)


def test_the_error_of_a_thread_that_ignores_a_forced_cancellation_says_what_timed_out(runworker):
    runworker("--threads=1", hard_margin=0.2)
    job = tasks.holds.enqueue("blocked", 600)  # The task has no timeout.
    until(lambda: runs("blocked", "began"))
    cancel(job, force=True)
    finished(job)
    job.refresh()
    assert [error.exception_class for error in job.errors] == [TaskTimeout, JobCancelled]
    assert re.search("cancelled by force.* wait for the job to stop", job.errors[0].traceback)


def test_the_neighbours_of_a_stuck_job_get_the_grace_period_while_the_queue_goes_on(runworker, holding):
    worker = runworker("--threads=2", "--grace=600", hard_margin=0.2)
    with holding("stuck"):
        with holding("neighbour"):
            neighbour = tasks.holds.enqueue("neighbour", 0)
            until(lambda: runs("neighbour"))
            stuck = tasks.is_stuck_while_held.enqueue("stuck")
            until(lambda: worker.log.count(" started (pid") == 2)
            finished(tasks.note.enqueue("after"))
        until(lambda: is_dead(stuck.id))  # The process does not wait for the rest of the grace period.
    assert (runs("neighbour", "began"), archived(neighbour.id)["delivery"]) == (1, 1)
    assert dead(stuck.id)["errors"][0]["exception"] == TIMEOUT


def test_a_stuck_job_that_ends_after_all_interrupts_no_other_job(runworker, holding):
    worker = runworker("--threads=2", "--grace=2", hard_margin=0.2)
    (first,) = worker.ready()
    with holding("neighbour"):
        neighbour = tasks.holds.enqueue("neighbour", 3.5)  # It outlasts the grace period.
        until(lambda: runs("neighbour"))
        with holding("stuck"):
            tasks.is_stuck_while_held.enqueue("stuck")
            until(lambda: worker.log.count(" started (pid") == 2)
    finished(neighbour)
    until(lambda: not alive(first))
    assert (runs("neighbour", "began"), archived(neighbour.id)["delivery"]) == (1, 1)
    assert worker.stop() == 0


@pytest.mark.release
def test_a_retry_after_the_hard_limit_waits_as_after_any_failure(runworker):
    worker = runworker("--threads=1", hard_margin=0.5, pgbus={"BACKOFF_BASE": 0.1})
    worker.ready()
    job = tasks.stops_at_the_second_attempt.enqueue("twice")
    until(lambda: is_archived(job.id))
    assert archived(job.id)["attempts"] == 2
    assert worker.stop() == 0


def test_a_job_that_catches_its_timeout_and_returns_fails(runworker):
    runworker("--threads=8")
    jobs = {task.name: task.enqueue() for task in catching_tasks.ALL}
    assert errors_of(jobs) == {name: [TaskTimeout] for name in jobs}
    assert not StoredStep.objects.exists()


def errors_of(jobs):
    for job in jobs.values():
        until(lambda job=job: is_dead(job.id) or is_archived(job.id))
        job.refresh()
    return {name: [error.exception_class for error in job.errors] for name, job in jobs.items()}


def test_a_job_that_stores_its_continuation_after_its_timeout_succeeds(runworker):
    renamed = continuing_tasks.thread.enqueue("plainly")
    Message.objects.update(task=f"{continuing_tasks.__name__}.old_name")
    jobs = {(task.name, how): task.enqueue(how) for task, how in continuing_tasks.SUCCEED} | {"alias": renamed}
    runworker("--threads=8")
    assert errors_of(jobs) == {name: [] for name in jobs}
    assert {job.status for job in jobs.values()} == {"SUCCESSFUL"}


def test_an_earlier_dropped_or_rolled_back_enqueue_is_no_continuation(runworker):
    jobs = {(task.name, how): task.enqueue(how) for task, how in continuing_tasks.FAIL}
    runworker("--threads=8")
    assert errors_of(jobs) == {name: [TaskTimeout] for name in jobs}
