"""The situations of a deploy. A row combines a state of the fleet, a change of the code and a rule of the jobs."""

from itertools import product
from typing import NamedTuple

JOBS = 10  # in each row

STATES = (
    "idle",
    "new-failed",  # The new worker's last job has failed, so it lets the old one claim first.
    "old-busy",  # One of the worker's threads is in a long job.
    "new-busy",
    "one-broken",  # A third worker has the new code, and fails every job.
)
CHANGES = (
    "task",  # The new release adds a task,
    "argument",  # adds an argument to a task,
    "handler",  # adds an event handler,
    "removed",  # removes a task that the old web process still enqueues,
    "renamed",  # or renames a task.
    "rollback",  # The rename is rolled back, and the new web process still enqueues under the new name.
)
# {rule: how many of a row's jobs may run at once}
RULES = {"none": JOBS, "unique": JOBS, "limit1": 1, "limit4": 4, "ordered": 1, "rate": JOBS, "breaker": JOBS}
HANDLER_RULES = ("none", "unique")  # A handler has no limits. Its "unique" is `idempotent=True`.


class Row(NamedTuple):
    state: str
    change: str
    rule: str

    def __str__(self):
        return "/".join(self)


ROWS = [
    Row(state, change, rule)
    for state, change, rule in product(STATES, CHANGES, RULES)
    if change != "handler" or rule in HANDLER_RULES
]
