"""Run the mix with the workers, faults and records of the default run."""

from __future__ import annotations

import json
from collections import Counter
from typing import Any, Final

from tests.processes.support.harness import execute
from tools.chaos import batches, records
from tools.chaos.chaos import OPEN, Chaos, Found
from tools.chaos.mix import checks, key_checks, keys, plans
from tools.chaos.mix.producer import Producer
from tools.chaos.samples import Sampler
from tools.chaos.sender import Sender

PLANS: Final = """
    SELECT id, payload #>> '{args,1}'
    FROM (SELECT id, task, payload FROM pgbus_archive UNION ALL SELECT id, task, payload FROM pgbus_dead_letters) AS job
    WHERE starts_with(task, 'tools.chaos.mix.')
"""
# Workers create children and later links, so no producer has recorded them.
RECORD_UNSENT: Final = """
    INSERT INTO chaos_sent (id, kind)
    SELECT DISTINCT id, 'child or link'
    FROM chaos_moves
    WHERE id NOT IN (SELECT id FROM pgbus_archive WHERE NOT starts_with(task, 'tools.chaos.mix.'))
    ON CONFLICT (id) DO NOTHING
"""
# A run that crashed or was interrupted may have no recorded end. It is active until its job moves on.
END_INTERRUPTED_RUNS: Final = """
    UPDATE chaos_runs AS run
    SET ended = (SELECT min(move.at) FROM chaos_moves AS move WHERE move.id = run.id AND move.at > run.began)
    WHERE run.ended IS NULL
"""
# A redriven job leaves its batch, so only the successes can be counted afterwards.
BATCHES: Final = """
    SELECT batch.id, batch.failed + (
        SELECT count(*) FROM pgbus_archive AS job WHERE job.batch_id = batch.id AND job.outcome = 'succeeded'
    )
    FROM chaos_batches
    LEFT JOIN pgbus_batches AS batch USING (id)
"""
OVERRIDES: Final = "SELECT key, value, at, committed FROM chaos_overrides ORDER BY at"
# A breaker stays open if its key has no job left to probe it.
BREAKERS: Final = """
    SELECT key, open, at FROM chaos_breakers
    UNION ALL
    SELECT DISTINCT key, false, statement_timestamp() FROM chaos_breakers
    ORDER BY at
"""


class Mix(Chaos):
    """One run of the mix scenario."""

    # A dead letter that halts its key is open, because it keeps its slot until `end_old_halts` redrives or discards it.
    count_open = f"SELECT ({OPEN}) + (SELECT count(*) FROM ({keys.HALTS}) AS halt)"

    def run(self) -> Found:
        execute(plans.CREATE)
        return super().run()

    def _producers(self) -> list[Any]:
        numbers = range(1, self.plan.producers + 1)
        producers = [Producer(number, self.plan.seed, self.server.settings, self._pace) for number in numbers]
        return [*producers, keys.Operator(self.plan.seed, self.server.settings, self.plan.seconds)]

    def _send_one_of_each(self) -> None:
        keys.cause_each_situation()

    def settle(self) -> int:
        keys.restore()
        if left := super().settle():
            return left
        # A halt with no job behind it must free its slot too. The producers rarely end a run with one.
        keys.cause_halt()
        return super().settle()

    def _open(self) -> int:
        # This runs once a second during the faults, so a halt ends even if no producer picks its dead letter.
        keys.end_old_halts()
        return super()._open()

    def _check(self, producers: list[Any], attendants: list[Sender], sampler: Sampler) -> None:
        execute(RECORD_UNSENT)
        execute(END_INTERRUPTED_RUNS)
        seen = records.read(execute, undone={id for producer in producers for id in producer.undone})
        gathered = {id for (id,) in execute(records.GATHERED)}
        seen.batches = batches.wrong_at_the_end(execute, dict(execute(BATCHES)), gathered) + sampler.samples.unbalanced
        mixed = checks.Mixed(
            plans={id: json.loads(plan) for id, plan in execute(PLANS)},
            links=dict(execute("SELECT id, previous FROM chaos_links")),
            actions=set(execute("SELECT id, action FROM chaos_actions")),
            wrong_values=[f"#{id} {detail}" for id, detail in execute("SELECT id, detail FROM chaos_wrong_values")],
            overrides=[checks.Override(*row) for row in execute(OVERRIDES)],
            grants=[checks.Grant(*row) for row in execute("SELECT id, key, held, since, at FROM chaos_grants")],
            open_breakers=records.pauses(execute(BREAKERS)),
            outages=records.pauses(execute("SELECT service, down, at FROM chaos_services ORDER BY at")),
        )
        found = self.found
        found.faults, found.workload = dict(self.faults.happened), seen.workload()
        found.wrong = checks.check(seen, mixed) | key_checks.check(seen, mixed)
        found.wrong["producers"] = [f"{one.name}: {one.failed!r}" for one in producers if one.failed is not None]
        found.seen = seen.seen() | {
            "batches": len(execute(BATCHES)),
            "combinations of options": len({plan["variant"] for plan in mixed.plans.values()}),
            "endings": dict(Counter(seen.endings[id][0].how for id in mixed.plans)),
            "keys": key_checks.situations(seen, mixed),
        }
