"""Read the records of orders and series after a run."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterable
from itertools import pairwise
from typing import Any

from django.db import connection

from tests.processes.support.harness import execute
from tools.chaos.orders import tables, tasks
from tools.chaos.orders.checks import Entry, Job, Order, OrderRecords, Plan, Series
from tools.chaos.records import Records


def read(jobs: Records, kinds: Iterable[str]) -> OrderRecords:
    """Return the records. `jobs` supplies the moves and the cancellations."""
    effects, notes = _entries("chaos_order_effects"), _entries("chaos_order_notes")
    actions = execute("SELECT action, id, at FROM chaos_order_actions ORDER BY at")
    cancelled, discarded = jobs.cancelled(), {id for action, id, _ in actions if action == "discard"}

    def fields(id: int) -> dict[str, Any]:
        moves = jobs.moves[id]
        last = moves[-1]
        outcome = {"archive": last.reason, "dead": "dead"}.get(last.place)
        # There is one operator, so a redrive belongs to the last action that began before it.
        redrives = [
            next(Entry(action, at) for action, _, at in reversed(actions) if at < after.at)
            for before, after in pairwise(moves)
            if before.place == "dead" and after.place != "archive"
        ]
        return {
            "id": id,
            "ending": Entry(outcome, last.at) if outcome else None,
            "effects": effects[id],
            "notes": notes[id],
            "redrives": redrives,
            "interruptions": sum(
                before.leased and (after.place == "line" or after.lapsed) for before, after in pairwise(moves)
            ),
        }

    orders = {}
    for id, plan, state in execute("SELECT id, plan::text, cancelled_while FROM chaos_orders"):
        cancelled_while = state if id in cancelled else "dead" if id in discarded else None
        orders[id] = Order(**fields(id), plan=Plan(**json.loads(plan)), cancelled_while=cancelled_while)
    for id, parent in _jobs_of(tasks.child):
        orders[parent].children.append(Job(**fields(id)))
    for id, parent in _jobs_of(tasks.release):
        orders[parent].releases.append(Job(**fields(id)))
    series = {name: Series(*rest, []) for name, *rest in execute("SELECT name, length, duplicates FROM chaos_series")}
    for name, turn in execute("SELECT name, turn FROM chaos_turns ORDER BY at"):
        series[name].turns.append(turn)
    return OrderRecords(kinds=frozenset(kinds), orders=list(orders.values()), series=series)


def _entries(table: str) -> dict[int, list[Entry]]:
    entries = defaultdict(list)
    for id, name, at in execute(f"SELECT id, name, at FROM {table} ORDER BY at"):
        entries[id].append(Entry(name, at))
    return entries


def _jobs_of(task: Any) -> list[tuple[int, int]]:
    """Return the id and the order of each job of the task, oldest first."""
    with connection.cursor() as cursor:
        cursor.execute(tables.JOBS, {"task": task.module_path})
        return sorted(cursor.fetchall())
