"""
Keep a job away from workers that would run it wrongly.

A job that older code would misread lists the features that it requires of a worker, such as "ordered". Its `constraints`
column is then an array, `[["feature", ...], {...}]`, instead of an object. Each worker lists the features that it supports
in `pgbus_workers`.

When a job is claimed, a trigger compares the two lists (migration 0024). If the worker lacks a feature, the trigger parks
the job under the key "queue: feature,feature" and the claim does not return it. A worker with those features later promotes
the job. Jobs that wait for newer code of the project are parked in the same way. See `storage/jobs/missing_code.py`.

If you add a feature, note:

- The job keeps its list even if code that lacks the feature moves it to another table. Such code considers the constraints
  invalid, and invalid constraints are copied unchanged.
- The first link of a chain must require the features of the later links.
- A job that the trigger has parked can lose its concurrency slot to a sweep, and then waits for a new one. A feature that
  depends on keeping the slot must ensure that itself, as ordered jobs do.
"""

from __future__ import annotations

from typing import Final
from uuid import UUID

from django_pgbus import features

# Required by a job whose task could not be imported when it was enqueued. The worker that claims the job must first work
# out its constraints from the task's rules, such as a concurrency limit.
UNBOUND_RULES: Final = "unbound-rules"
# No job lists this. It stays supported because a stored job of a paused key may be parked until a worker has it.
OVERRIDES: Final = "overrides"
# Required by a job whose concurrency key keeps a strict order.
ORDERED: Final = "ordered"
# Required by a job with an `on_failure` task.
ON_FAILURE: Final = "on-failure"
# Required by a job that an operator has made handle its event again, and that must not be skipped as a duplicate.
EVENT_RERUN: Final = "event-rerun"
# Required by the jobs of a debounced task. Each call is a job, and a worker without the feature would run them all.
DEBOUNCE: Final = "debounce"
# Required by a handler's job once it has a concurrency limit. A worker without the feature would never free its slot.
HANDLER_LIMIT: Final = "handler-limit"
# Required by a job with a share of its concurrency key. A worker without the feature would keep its slot during a retry.
SHARES: Final = "shares"

# The features that this version supports. Add a name when a version of django-pgbus stores jobs that the previous one
# must not run. Never remove one, or the stored jobs that require it would stay parked.
SUPPORTED: frozenset[str] = frozenset(
    {ORDERED, UNBOUND_RULES, OVERRIDES, ON_FAILURE, EVENT_RERUN, DEBOUNCE, HANDLER_LIMIT, SHARES}
)

WAITS_FOR: Final = "feature"  # the `waits_for` value of a job that was parked because a worker lacked a feature
# The trigger lets this worker id claim any job. The test helpers use it, because they have no row in `pgbus_workers`.
UNREGISTERED_WORKER: Final = UUID(int=0)


def supported() -> frozenset[str]:
    """Return all features that this process supports, for a worker to list in `pgbus_workers`."""
    return SUPPORTED.union(features.collect("rules", "SUPPORTED"))


def parse_key(key: str) -> tuple[str, frozenset[str]]:
    """Return the queue and the required features of the jobs that are parked under `key`."""
    # The trigger writes keys such as "mail: ordered,on-failure".
    queue, _separator, feature_names = key.rpartition(": ")
    return queue, frozenset(feature_names.split(","))
