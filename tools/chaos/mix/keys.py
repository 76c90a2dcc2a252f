"""Override limits, take services down, send jobs that they reject and end halts, at random and in a fixed sequence."""

from __future__ import annotations

import itertools
import time
from typing import Any, Final

from django.db import transaction

from django_pgbus import set_concurrency_limit, set_rate_limit
from tests.processes.support.harness import execute, until
from tools.chaos.control_checks import PER, RATES
from tools.chaos.mix.plans import HIGHEST_OVERRIDE, ORDERED, SERVICES, Plan, Variant
from tools.chaos.mix.producer import KEYS, act_on_dead_letter
from tools.chaos.mix.tasks import task_of
from tools.chaos.sender import Sender
from tools.chaos.tables import SENT
from tools.chaos.tasks import FEW

SECONDS_BETWEEN_ACTIONS: Final = 0.3
# Once no healthy job follows, a rejected job looks like an outage. That takes this long, and would prolong the run.
LAST_SECONDS_WITHOUT_REJECTED: Final = 15.0
GUARDED: Final = Variant("sync", "", "", "", "breaker")
HALTS: Final = "SELECT id FROM pgbus_dead_letters WHERE strpos(task, '__halt__') > 0"
OLD_HALTS: Final = f"{HALTS} AND died_at < now() - interval '2 seconds'"
OVERRIDDEN: Final = """
    SELECT key FROM (SELECT DISTINCT ON (key) key, value FROM chaos_overrides ORDER BY key, at DESC) AS latest
    WHERE value IS NOT NULL
    ORDER BY key
"""
DEAD_LETTER: Final = "SELECT 1 FROM pgbus_dead_letters WHERE id = %s"
REFUSED_WHILE_OPEN: Final = """
    SELECT 1
    FROM chaos_runs
    WHERE outcome = 'refused' AND began > (SELECT min(at) FROM chaos_breakers WHERE open) + interval '0.5 seconds'
    OFFSET 1
"""

_turns = itertools.count()


class Operator(Sender):
    """The only thread that changes limits and starts outages, so their records are in the order of their effects."""

    def __init__(self, seed: int, settings: dict[str, Any], seconds: float) -> None:
        weights = {
            self.change_limit: 6,
            self.pause_ordered_key: 1,
            self.change_rate: 1,
            self.restore_limit: 5,
            self.begin_outage: 1,
            self.end_outage: 2,
            self.send_rejected: 1,
        }
        super().__init__(0, seed, settings, weights, lambda: SECONDS_BETWEEN_ACTIONS)
        self.undone: list[int] = []
        self._seconds, self._rejected_until = seconds, 0.0

    def run(self) -> None:
        self._rejected_until = time.monotonic() + self._seconds - LAST_SECONDS_WITHOUT_REJECTED
        super().run()

    def change_limit(self) -> None:
        override(f"limit-overridden-0-{self.random.randrange(KEYS)}", self.random.choice((0, 1, HIGHEST_OVERRIDE)))

    def pause_ordered_key(self) -> None:
        override(f"limit-{self.random.choice(sorted(ORDERED))}-0-{self.random.randrange(KEYS)}", 0)

    def change_rate(self) -> None:
        override(self.random.choice(("rate_even", "rate_burst")), self.random.choice((0, 1)))

    def restore_limit(self) -> None:
        if keys := execute(OVERRIDDEN):
            override(self.random.choice(keys)[0], None)

    def begin_outage(self) -> None:
        number = self.random.randrange(SERVICES)
        _take_down(f"service-{number}")
        _send(GUARDED, *["succeed"] * 3, key=f"0-{number}")

    def end_outage(self) -> None:
        execute("DELETE FROM chaos_outages WHERE service = %s", f"service-{self.random.randrange(SERVICES)}")

    def send_rejected(self) -> None:
        """Send enough jobs that always fail to open a breaker, and healthy jobs behind them."""
        if time.monotonic() < self._rejected_until:
            _send(GUARDED, "rejected", "rejected", "succeed", "succeed", key=f"0-{self.random.randrange(SERVICES)}")


def override(key: str, to: int | None) -> None:
    """Override the rate or concurrency limit of a key, and record when that took effect."""
    with transaction.atomic():
        if key in RATES:
            set_rate_limit(key, to, per=PER if to else None)
        else:
            set_concurrency_limit(key, to)
        execute("INSERT INTO chaos_overrides (key, value) VALUES (%s, %s)", key, to)
    execute("UPDATE chaos_overrides SET committed = clock_timestamp() WHERE committed IS NULL")


def restore() -> None:
    """End all outages and overrides, so that every job can finish."""
    execute("DELETE FROM chaos_outages")
    for (key,) in execute(OVERRIDDEN):
        override(key, None)


def end_old_halts() -> None:
    """Redrive or discard the dead letters that have halted their keys for a while."""
    for (id,) in execute(OLD_HALTS):
        if id % 2 or not act_on_dead_letter(id, "retry"):
            act_on_dead_letter(id, "cancel")


def cause_halt() -> None:
    """Enqueue a job that becomes a dead letter and halts its key."""
    _send(Variant("sync", "", "halt", ""), "give_up")


def cause_each_situation() -> None:
    """Cause everything that `key_checks.untested` asks for. Call this before the producers start."""
    _send(Variant("sync", "", "continue", ""), "snooze", "fail_once", "succeed")
    dying, _ = _send(Variant("sync", "", "halt", ""), "give_up", "succeed")
    override("limit-overridden-0-0", 0)
    _send(Variant("sync", "", "overridden", ""), *["succeed"] * 6)
    override("rate_even", 0)
    _send(Variant("sync", "", "", "rate_even"), "succeed")
    _take_down("service-0")
    rejected, *_ = _send(GUARDED, "rejected", *["succeed"] * 6)

    until(lambda: execute(REFUSED_WHILE_OPEN))
    until(lambda: execute(DEAD_LETTER, dying))
    time.sleep(1.0)  # A job that ignored the halt or a pause would start now.
    act_on_dead_letter(dying, "retry")
    override("limit-overridden-0-0", HIGHEST_OVERRIDE)
    until(lambda: execute("SELECT 1 FROM chaos_grants WHERE held = %s", HIGHEST_OVERRIDE))
    restore()
    # Otherwise a producer could cancel this job before its last attempt.
    until(lambda: execute(DEAD_LETTER, rejected))


def _take_down(service: str) -> None:
    execute("INSERT INTO chaos_outages VALUES (%s) ON CONFLICT DO NOTHING", service)


def _send(variant: Variant, *behaviours: str, key: str = "0-0") -> list[int]:
    """Enqueue one job for each behaviour, under one key and in one transaction."""
    ids = []
    with transaction.atomic():
        for behaviour, turn in zip(behaviours, _turns, strict=False):
            plan = Plan(
                variant=variant.name,
                token=f"fixed-{turn}",
                key=key,
                behaviour=behaviour,
                seconds=0.1,
                using={"max_attempts": FEW} if behaviour == "rejected" else {},
                turn=("fixed", turn),
                previous=None,
                children=[],
            )
            ids.append(int(task_of(plan).enqueue(None, plan).id))
        execute(SENT, "enqueue", None, None, ids)
    return ids
