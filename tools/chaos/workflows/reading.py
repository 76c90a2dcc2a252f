"""Read the records of workflows and chains after a run."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterable
from typing import Any

from django.db import connection

from tests.processes.support.harness import execute
from tools.chaos.records import Records, Run, under_its_delivery
from tools.chaos.workflows import tables, tasks
from tools.chaos.workflows.checks import CHILD_FAILED, EndedJob, Plan, StepCall, WorkflowRecords


def read(jobs: Records, kinds: Iterable[str]) -> WorkflowRecords:
    """Return the records. `jobs` supplies the endings and the delivery numbers."""
    calls = []
    for id, worker, began, name, value, key, at in execute(tables.STEP_CALLS):
        run = under_its_delivery(Run(id, "workflow", worker, 0, began, None, None), jobs.moves[id])
        calls.append(StepCall(id, name, value, key, run.delivery or 0, at))
    values = defaultdict(list)
    for id, name, value in execute("SELECT id, name, value::text FROM chaos_step_values"):
        values[id, name].append(json.loads(value))
    return WorkflowRecords(
        kinds=frozenset(kinds),
        plans={id: Plan(**json.loads(plan)) for id, plan in execute("SELECT id, plan::text FROM chaos_workflows")},
        succeeded={id for id, endings in jobs.endings.items() if [one.how for one in endings] == ["succeeded"]},
        calls=calls,
        values=dict(values),
        effects=execute("SELECT id, name, value FROM chaos_step_effects"),
        sent=dict(execute("SELECT message, key FROM chaos_messages WHERE sent")),
        unread=[json.loads(value) for (value,) in execute(tables.UNREAD)],
        children=_ended(tasks.CHILDREN),
        chains=dict(execute("SELECT chain, links FROM chaos_chains")),
        links=_ended(tasks.LINKS),
    )


def _ended(of_tasks: Iterable[Any]) -> list[EndedJob]:
    with connection.cursor() as cursor:
        cursor.execute(tables.ENDED_JOBS, {"tasks": [task.module_path for task in of_tasks]})
        return [EndedJob(*row) for row in cursor.fetchall()]


def workload(records: WorkflowRecords) -> dict[str, int]:
    """Return the counts that show how much was tested."""
    finished = len(records.stored_calls())
    return {
        "finished steps": finished,
        "other step calls": len(records.calls) - finished,
        "atomic effects": len(records.effects),
        "messages sent": len(records.sent),
        "received": len(records.receivers()),
        "timeouts": sum(values == [None] for values in records.values.values()),
        "children": len(records.children),
        "failed gathers": sum(values == [CHILD_FAILED] for values in records.values.values()),
        "chains": len(records.chains),
        "links": len(records.links),
    }
