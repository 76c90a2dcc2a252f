"""Build the plan of a worker process."""

from __future__ import annotations

from django_pgbus.worker.config import ProcessPlan, parse_queues


def process_plan(**given):
    plan = {"database": "default", "lease": 30.0, "beat": 10.0, "poll": 1.0, "grace": 30.0}
    return ProcessPlan(**{"queue_groups": parse_queues("*", threads=10), **plan, **given})
