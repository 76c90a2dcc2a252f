"""
Find the one job that each killed child of a process pool may cost an attempt.

A child that a fault or a `poison` job kills excuses one failed attempt and one repeated run of its own job. `counted`
therefore fails if another job uses an attempt, `duplicated` if one runs twice, and `suspects` or `lapsed` if one is
requeued.

A killed template excuses nothing for jobs. A killed worker process excuses the same as it does with threads, for the jobs
of all its children.
"""

from __future__ import annotations

from itertools import pairwise

from tools.chaos.causes import LATE
from tools.chaos.records import Records


def victims(records: Records) -> set[tuple[int, int]]:
    """
    Return the id and the delivery of at most one job for each killed child.

    That is the job whose run the child had recorded, or else one of its worker process that had recorded no run yet.
    """
    kills = [fault for fault in records.faults if fault.name == "kill_pool_child"]
    if not kills:
        return set()
    runs, workers = {(run.id, run.delivery): run for run in records.runs}, records.worker_pids()
    charged = [
        (claim, after, runs.get((claim.id, claim.delivery)))
        for moves in records.moves.values()
        for claim, after in pairwise(moves)
        if claim.leased
        and after.attempts
        and (
            after.place == "dead"
            or after.reason == "retry"
            or (after.reason, after.attempts) == ("expired", claim.attempts)
        )
    ]
    charged.sort(key=lambda step: (step[0].id not in records.sent, step[2] is None))
    found: set[tuple[int, int]] = set()
    for kill in kills:
        for child in kill.pids:
            for claim, after, run in charged:
                job = (claim.id, claim.delivery)
                if job in found or claim.at > kill.before + LATE or after.at < kill.after:
                    continue
                worker = records.children[child]
                if (
                    (run.pid == child and run.outcome != "failed")
                    if run
                    else workers.get(claim.worker, worker) == worker
                ):
                    found.add(job)
                    break
    return found
