"""
An async job under a limit of 1 ends while calls that it has made in threads go on.

Each row combines a form of awaiting, a kind and a length of call, and an ending. In every row:

- No call of the job runs beside the key's next holder, unless the row `may_overlap()`.
- The job ends, and other jobs succeed, with and without its key.
- A shared client, whose reader the job has started, keeps working.
- The process stays, unless the row `may_replace_process()`.
- A job that raises keeps its own error, unless it has a timeout.

A row spends its time waiting, so each test plays several at once. Each has its own worker and queue.
"""

from __future__ import annotations

import contextlib
import itertools
import random

import pytest

from django_pgbus import cancel
from tests.processes.support import thread_call_tasks as tasks
from tests.processes.support.harness import TIMEOUT_SECONDS
from tests.processes.support.thread_call_tasks import Row
from tests.support.waiting import until

pytestmark = [pytest.mark.processes, pytest.mark.django_db(transaction=True, available_apps=["django_pgbus"])]

# The endings in which each form can leave a call behind, without the cancellations that repeat another form's.
ENDINGS = {
    "direct": ("timeout", "cancel"),
    "gather": ("timeout", "cancel"),
    "gather_fails": ("return", "raise"),
    "as_completed": ("return", "raise", "timeout"),
    "wait": ("return", "raise", "timeout", "cancel"),
    "shield": ("return", "raise", "timeout", "cancel"),
    "wait_for": ("return", "raise"),
    "task_group": ("return", "raise", "timeout"),
    "create_task": ("return", "raise", "timeout", "cancel"),
    "client": ("return", "raise", "timeout", "cancel"),
}
KINDS = ("sync_to_async", "to_thread")


def all_rows():
    for kind, ending in itertools.product(KINDS, ("raise", "timeout")):
        yield Row("shield", kind, "hung_later", ending)

    for length, form, kind in itertools.product(("hung", "long", "many"), ENDINGS, KINDS):
        reader_blocks_the_orm = form == "client" and kind == "sync_to_async" and length != "many"
        if not reader_blocks_the_orm:
            yield from (Row(form, kind, length, ending) for ending in ENDINGS[form])


ROWS = list(all_rows())
ALWAYS_SAMPLED = [
    Row("shield", "sync_to_async", "hung", "timeout"),  # Another asyncio task blocks the thread that all jobs share.
    Row("gather_fails", "to_thread", "many", "raise"),  # The queued calls outlast a lease.
    Row("client", "to_thread", "many", "raise"),  # The reader never stops making calls.
]
SAMPLE = ALWAYS_SAMPLED + random.Random(1).sample([row for row in ROWS if row not in ALWAYS_SAMPLED], 5)


def hangs(row):
    """Return whether a call of the job's own never ends."""
    return row.length in {"hung", "hung_later"} and row.form != "client"


def has_timeout(row):
    return row.ending == "timeout" or hangs(row)


def may_replace_process(row):
    return has_timeout(row) or row.form == "client"


def may_overlap(row):
    """Return whether the job returns, and leaves an asyncio task that looks like the reader of a shared client."""
    if row.ending != "return":
        return False
    if row.length == "many":  # Only these tasks make new calls after the return.
        return row.form in {"shield", "create_task"}
    leaves_a_task = row.form in {"gather_fails", "as_completed", "wait", "shield", "create_task"}
    return leaves_a_task and row.kind == "to_thread"


def has_ended(job):
    if not job.is_finished:
        job.refresh()
    return job.is_finished


class Scene:
    """The worker and the jobs of one row."""

    def __init__(self, row, runworker, folder):
        self.row = row
        self.folder = folder
        options = (f"--queues={row.name}", "--threads=2", "--grace=1")
        self.worker = runworker(*options, pgbus={"VISIBILITY_TIMEOUT": tasks.LEASE_SECONDS})

    def enqueue(self, task):
        return task.using(queue_name=self.row.name).enqueue(self.row.name)

    def has_happened(self, event):
        return self.row.mark(event, self.folder).exists()

    def begin(self):
        """Start the row's job, and enqueue the others once it has made a call."""
        [self.process] = self.worker.ready()
        self.job = self.enqueue(tasks.timed if has_timeout(self.row) else tasks.untimed)
        until(lambda: self.has_happened("called") or has_ended(self.job), TIMEOUT_SECONDS, pause=0.02)
        if self.row.ending == "cancel":
            cancel(self.job.id)
        self.next_holder = self.enqueue(tasks.next_holder)
        self.bystander = self.enqueue(tasks.bystander)

    def is_over(self):
        return all(has_ended(job) for job in (self.next_holder, self.bystander, self.job))

    def faults(self):
        row = self.row
        if self.has_happened("overlap") and not may_overlap(row):
            yield "A call ran beside the key's next holder."

        if not self.is_over():
            yield "A job has not ended."
            return

        for job in (self.next_holder, self.bystander):
            if job.status != "SUCCESSFUL":
                yield f"{job.task.name} has failed: {[error.traceback for error in job.errors]}"

        is_replaced = self.next_holder.status == "SUCCESSFUL" and self.next_holder.return_value != self.process
        if is_replaced and not may_replace_process(row):
            yield "The process was replaced."

        errors = [error.exception_class for error in self.job.errors]
        if row.ending == "raise" and not has_timeout(row) and errors != [ValueError]:
            yield f"The job has lost its own error: {errors}"


def faults_of(rows, runworker, folder):
    """Play the rows, and return a line for each broken rule."""
    scenes = [Scene(row, runworker, folder) for row in rows]
    for scene in scenes:  # A worker that is still starting would take the cores from the short leases of the others.
        scene.worker.ready()
    for scene in scenes:
        scene.begin()

    def count_over():
        return sum(scene.is_over() for scene in scenes)

    with contextlib.suppress(AssertionError):  # `faults()` names the rows that have stalled.
        until(lambda: count_over() == len(scenes), TIMEOUT_SECONDS, pause=0.5, progress=count_over)
    return [f"{scene.row.name}: {fault}" for scene in scenes for fault in scene.faults()]


def test_a_sample_of_rows(runworker, tmp_path):
    faults = faults_of(SAMPLE, runworker, tmp_path)
    assert not faults, "\n".join(faults)


@pytest.mark.release
@pytest.mark.parametrize(("form", "length"), sorted({(row.form, row.length) for row in ROWS}))
def test_all_rows(runworker, tmp_path, form, length):
    rows = [row for row in ROWS if (row.form, row.length) == (form, length)]
    faults = faults_of(rows, runworker, tmp_path)
    assert not faults, "\n".join(faults)
