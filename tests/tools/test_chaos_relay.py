"""Each check of the relay scenario fails on records that violate it, and only that check fails."""

from __future__ import annotations

import pytest

from tools.chaos import run
from tools.chaos.relay.checks import Effect, Fault, Job, Records, check
from tools.chaos.relay.plan import KILLS, OUTAGE, Plan

pytestmark = pytest.mark.release


def good() -> Records:
    kinds = ["plain"] * 2 + ["limited"] * 3 + ["alone"] * 2 + ["unique"] * 2
    return Records(
        planned_jobs=9,
        planned_faults=["kill_relay", "kill_relay", OUTAGE],
        committed=[Job(number, kind, f"{kind}-0") for number, kind in enumerate(kinds)],
        rolled_back=[Job(9, "plain", "plain-0")],
        effects=[
            Effect(0, "east", 0, 1),
            Effect(1, "east", 0, 1),
            Effect(2, "west", 0, 2),
            Effect(3, "west", 1, 3),
            Effect(4, "west", 2, 4),
            Effect(5, "west", 0, 1),
            Effect(6, "west", 1, 2),
            Effect(7, "east", 0, 1),  # Job 8 was rejected as its duplicate.
        ],
        faults=[Fault("kill_relay", 1), Fault("kill_relay", 2), Fault(OUTAGE, 500)],
        backlog={"relay": 0, "east inbox": 0},
    )


def change(number, **values):
    def apply(records):
        records.effects[number] = records.effects[number]._replace(**values)

    return apply


def move_all_to_one_database(records):
    records.effects = [effect._replace(database="east") for effect in records.effects]


def make_a_fault_miss(records):
    records.faults[0] = Fault("kill_relay", 0)


VIOLATIONS = {
    "a job has no effect": ("lost", lambda records: records.effects.pop(0)),
    "a while_executing job has no effect": ("lost", lambda records: records.effects.pop(5)),
    "no job of a unique key has an effect": ("lost", lambda records: records.effects.pop(7)),
    "an effect is doubled": ("effects", lambda records: records.effects.append(Effect(0, "east", 5, 6))),
    "a rolled-back job ran": ("rolled-back", lambda records: records.effects.append(Effect(9, "east", 5, 6))),
    "a dead letter exists": ("dead-letters", lambda records: records.dead_letters.append("east: job 3")),
    "an entry was retried": ("retried-entries", lambda records: records.retried_entries.append(4)),
    "a key ran in two databases": ("split-keys", change(1, database="west")),
    "three limited jobs overlap": ("over-the-limit", change(4, began=1.5)),
    "while_executing jobs overlap": ("two-holders", change(6, began=0.5)),
    "the relay is behind": ("lag", lambda records: records.backlog.update(relay=1)),
    "a fault did not happen": ("faults", lambda records: records.faults.pop()),
    "a fault interrupted nothing": ("faults", make_a_fault_miss),
    "too few jobs were sent": ("untested", lambda records: setattr(records, "planned_jobs", 10)),
    "nothing was rolled back": ("untested", lambda records: records.rolled_back.clear()),
    "one database ran everything": ("untested", move_all_to_one_database),
    "no limit was reached": ("untested", change(3, began=8, ended=9)),
    "no duplicate was rejected": ("untested", lambda records: records.effects.append(Effect(8, "east", 2, 3))),
    "a worker exited": ("errors", lambda records: records.errors.append("relay exited with 1")),
}


def failed(records):
    return {name for name, violations in check(records).items() if violations}


def test_good_records_pass():
    assert failed(good()) == set()


@pytest.mark.parametrize(("name", "violate"), VIOLATIONS.values(), ids=VIOLATIONS)
def test_a_violation_fails_its_check(name, violate):
    records = good()
    violate(records)
    assert failed(records) == {name}


def test_every_check_has_a_violation():
    assert {name for name, _ in VIOLATIONS.values()} == set(check(good()))


def test_the_plan_has_each_kill_once_per_round_and_one_outage():
    assert sorted(Plan(rounds=2).faults) == sorted([*KILLS, *KILLS, OUTAGE])


@pytest.mark.parametrize("option", ["--jobs=10", "--rounds=0", "--outage=-1", "--patience=nan"])
def test_bad_options_are_refused_before_anything_starts(option, monkeypatch):
    monkeypatch.syspath_prepend(run.ROOT)  # Restores sys.path, which main() changes.
    with pytest.raises(SystemExit) as raised:
        run.main(["--scenario", "relay", option])
    assert raised.value.code == 2
