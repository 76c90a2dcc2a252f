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
from django_pgbus.jobs.create import enqueue, enqueue_many, enter, redrive
from django_pgbus.jobs.end import complete, dead_letter, fail_timed_out, reschedule, settled_before
from django_pgbus.jobs.operations import (
    cancel_children,
    discard,
    discard_dead,
    discard_parked,
    discard_queued,
    find,
    hand_back_running,
    pause_queue,
    release,
    resume_queue,
    run_now,
)
from django_pgbus.jobs.outcomes import (
    AdmissionResult,
    DeadLettered,
    Discarded,
    Enqueued,
    HeldMessage,
    NewJob,
    PickedUp,
    Redriven,
    Rescheduled,
    RunNow,
    Success,
)
from django_pgbus.jobs.recover import move_due, presume_dead, reap, requeue, requeue_expired, requeue_uncontested
from django_pgbus.limits.debounce.storing import enqueue_debounced
from django_pgbus.limits.promoting import finish_batches, let_in, let_in_after_commit, repair_batches, settled
from django_pgbus.limits.rate.pacing import release_due, release_expired, release_keys, replace_token

__all__ = [
    "AdmissionResult",
    "DeadLettered",
    "Discarded",
    "Enqueued",
    "HeldMessage",
    "NewJob",
    "PickedUp",
    "Redriven",
    "Rescheduled",
    "RunNow",
    "Success",
    "cancel_children",
    "claim",
    "complete",
    "dead_letter",
    "discard",
    "discard_dead",
    "discard_parked",
    "discard_queued",
    "enqueue",
    "enqueue_debounced",
    "enqueue_many",
    "enter",
    "fail_timed_out",
    "find",
    "finish_batches",
    "hand_back_running",
    "let_in",
    "let_in_after_commit",
    "move_due",
    "pause_queue",
    "pick_up",
    "presume_dead",
    "promote_supported",
    "reap",
    "redrive",
    "release",
    "release_due",
    "release_expired",
    "release_keys",
    "repair_batches",
    "replace_token",
    "requeue",
    "requeue_expired",
    "requeue_uncontested",
    "reschedule",
    "resume_queue",
    "run_now",
    "settled",
    "settled_before",
    "supported_keys",
]
