"""
Draw a deploy: its changes, the order of its steps, and the faults between them.

The steps of `FORWARD` are shuffled. Two of five deploys stall, and two of five are rolled back after three steps or more.
Half of the rollbacks run `migrate`. Each fault happens once. Every deploy ends with `recover`, `pass_day` and `settled`.
"""

from __future__ import annotations

from dataclasses import dataclass
from random import Random
from typing import Final

from tools.chaos.deploys.changes import NEW, OLD, Subject, draw_subjects

FORWARD: Final = ("migrate_new", "web_new", "start_new", "restart_old", "stop_old")
FAULTS: Final = ("kill_child", "kill_worker", "restart_server")


@dataclass(frozen=True, kw_only=True)
class Plan:
    """A deploy. Each step is a method of `Deploy`."""

    seed: int
    subjects: tuple[Subject, ...]
    steps: tuple[str, ...]
    final: str  # the release that runs in the end
    stops_overnight: bool  # whether the last worker is down during the day that passes after the deploy


def draw(seed: int, *, faults: bool = False) -> Plan:
    """Return the deploy of a seed."""
    random = Random(seed)
    subjects = draw_subjects(random)
    steps = list(FORWARD)
    random.shuffle(steps)
    while steps.index("stop_old") < steps.index("restart_old"):
        random.shuffle(steps)
    if rolls_back := random.random() < 0.4:
        steps = steps[: random.randint(3, len(steps))]
    if random.random() < 0.4:
        steps.insert(random.randint(2, len(steps)), "stall")
    if rolls_back:
        steps += _rollback(random, steps)
    stops_overnight = random.random() < 0.75
    for fault in FAULTS if faults else ():
        steps.insert(random.randint(1, len(steps)), fault)
    return Plan(
        seed=seed,
        subjects=tuple(subjects),
        steps=tuple(steps),
        final=OLD if rolls_back else NEW,
        stops_overnight=stops_overnight,
    )


def _rollback(random: Random, done: list[str]) -> list[str]:
    """Return steps that undo those that are done. Only some rollbacks run `migrate`, since none may need it."""
    undoing = {"web_new": "web_old", "start_new": "stop_new", "restart_old": "start_old"}
    steps = [undoing[step] for step in done if step in undoing]
    steps += ["migrate_old"] * (random.random() < 0.5)
    random.shuffle(steps)
    return steps
