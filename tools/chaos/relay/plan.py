"""The size of a run, and the order of its faults."""

from __future__ import annotations

from dataclasses import dataclass
from random import Random
from typing import Final

KILLS: Final = ("kill_relay", "kill_inbox_before_commit", "kill_inbox_after_commit", "kill_leader")
OUTAGE: Final = "lose_quorum"
MIN_JOBS_PER_FAULT: Final = 200


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """The options of one run."""

    jobs: int = 100_000
    rounds: int = 3
    outage: float = 60.0
    patience: float = 120.0
    seed: int = 1

    def __post_init__(self) -> None:
        for name in ("rounds", "outage", "patience"):
            if not getattr(self, name) > 0:
                raise ValueError(f"--{name} must be positive, got {getattr(self, name)}.")
        if self.jobs < (needed := MIN_JOBS_PER_FAULT * len(self.faults)):
            raise ValueError(f"--jobs must be at least {needed} for {self.rounds} rounds, got {self.jobs}.")

    @property
    def faults(self) -> list[str]:
        """Return the faults in the order of injection: shuffled kills, with the outage in the middle."""
        faults = list(KILLS) * self.rounds
        Random(self.seed).shuffle(faults)
        faults.insert(len(faults) // 2, OUTAGE)
        return faults
