"""
Every state change of a job, from enqueueing to the archive.

- `enqueueing`: enqueue and redrive. `admission` holds the steps for unique and limited jobs.
- `debouncing`: merge a call into the delayed job that has the same debounce key.
- `acquiring`: claim jobs and acquire their slots and keys. `event_claims` holds the steps for idempotent event handlers.
- `pacing`: take the tokens of rate limits, and release the jobs that wait for them.
- `completing`: store the outcome of a run (success, retry, snooze, dead letter).
- `chaining`: enqueue the next link of a chain, as a step of storing a success.
- `releasing`: release slots and keys, promote parked jobs, and finish batches.
- `waking`: wake the workflows that wait for a message.
- `recovery`: move due jobs, and requeue the jobs of workers that stopped, crashed or became unresponsive.
- `operations`: an operator's actions, such as discard, run now and pause.

Each function is one transaction unless its docstring states otherwise. Inside the caller's `atomic()` block it joins that
transaction. The `Locks:` line of a docstring lists the tables in which the function locks rows, in the order that
`postgres/locks.py` prescribes; "(skipping)" means SKIP LOCKED.

A parked job is one that waits outside its queue for a concurrency slot or a uniqueness key. To promote it is to move it
to its queue.

A delivery is one claim of a job, which the worker identifies by a `Token`. If the job has been requeued or claimed again
since then, the function leaves that job unchanged and omits it from its result.
"""

from django_pgbus.jobs.claim import claim, pick_up, promote_supported, supported_keys
from django_pgbus.jobs.create import redrive
from django_pgbus.jobs.operations import cancel as discard
from django_pgbus.jobs.operations import discard_dead, find, pause_queue, resume_queue, run_now
from django_pgbus.jobs.operations import requeue_running as hand_back_running
from django_pgbus.jobs.outcomes import (
    AdmissionResult,
    Discarded,
    Enqueued,
    NewJob,
    PickedUp,
    Redriven,
    RunNow,
)
from django_pgbus.limits.promoting import discard_parked, let_in, let_in_after_commit, release
from django_pgbus.limits.rate.pacing import release_due, release_expired, release_keys, replace_token

__all__ = [
    "AdmissionResult",
    "Discarded",
    "Enqueued",
    "NewJob",
    "PickedUp",
    "Redriven",
    "RunNow",
    "claim",
    "discard",
    "discard_dead",
    "discard_parked",
    "find",
    "hand_back_running",
    "let_in",
    "let_in_after_commit",
    "pause_queue",
    "pick_up",
    "promote_supported",
    "redrive",
    "release",
    "release_due",
    "release_expired",
    "release_keys",
    "replace_token",
    "resume_queue",
    "run_now",
    "supported_keys",
]
