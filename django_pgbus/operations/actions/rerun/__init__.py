"""
Run again: enqueue a new job with a finished job's arguments.

`RERUN` is the action on one job, and `RERUN_SELECTION` the action on many. Both call `one_job.enqueue_again()`.
"""

from django_pgbus.operations.actions.rerun.leaving_out import CREATED_AGAIN, NEVER_RAN, SAME_CALL, SAME_PAIR
from django_pgbus.operations.actions.rerun.one_job import RERUN
from django_pgbus.operations.actions.rerun.selection import BATCH_MEMBERS, RERUN_SELECTION, take_back_children

__all__ = [
    "BATCH_MEMBERS",
    "CREATED_AGAIN",
    "NEVER_RAN",
    "RERUN",
    "RERUN_SELECTION",
    "SAME_CALL",
    "SAME_PAIR",
    "take_back_children",
]
