"""
The order in which a queue group claims from its levels.

The levels with the same priority and the same rank (the position of their pattern in `--queues`) form a tier, and get equal
shares of the claims.
"""

from collections import Counter
from collections.abc import Collection
from functools import lru_cache
from itertools import groupby
from typing import Final

from django_pgbus.storage.queues.message import Delivery, Level
from django_pgbus.worker.config import QueueGroupSpec

MAX_CACHED_RANKS: Final = 10_000

RankAndPriority = tuple[int | None, int]


class ClaimOrder:
    """Sorts the levels of one queue group by rank, then by priority, then by how many jobs each has supplied."""

    def __init__(self, spec: QueueGroupSpec) -> None:
        self.rank_of = lru_cache(MAX_CACHED_RANKS)(spec.rank)  # Every claim looks up the rank of each queue.
        self.suspect_levels: list[Level] = []
        self._tiers: list[list[Level]] = []
        # For each tier, how many jobs each level has supplied beyond its share (its lead). Rate-limited jobs count too.
        self._leads: dict[RankAndPriority, dict[Level, int]] = {}

    def set_levels(self, levels: dict[Level, bool]) -> None:
        """Select the levels to claim from, and sort them into tiers. `levels` maps each to whether it is paused."""
        queues = {level.queue for level in levels}
        rank_by_queue = {queue: rank for queue in queues if (rank := self.rank_of(queue)) is not None}

        served_levels = [level for level, is_paused in levels.items() if not is_paused and level.queue in rank_by_queue]
        served_levels.sort(key=lambda level: (rank_by_queue[level.queue], -level.priority, level.queue))

        # Suspects are claimed separately, because each must run alone.
        self.suspect_levels = [level for level in served_levels if level.suspect]
        ordinary_levels = [level for level in served_levels if not level.suspect]
        tiers = groupby(ordinary_levels, key=lambda level: (rank_by_queue[level.queue], level.priority))
        self._tiers = [list(tier) for _, tier in tiers]

    def levels(self, among: Collection[Level] | None = None) -> list[Level]:
        """
        Return the levels to claim from, in order. `among` narrows the choice.

        Within a tier, the level that has supplied the fewest jobs goes first. Jobs are counted instead of claims, because
        the size of a claim varies.
        """
        ordered: list[Level] = []
        for tier in self._tiers:
            levels = tier if among is None else [level for level in tier if level in among]
            ordered += sorted(levels, key=self.lead) if len(levels) > 1 else levels
        return ordered

    def lead(self, level: Level) -> int:
        """Return the number of jobs by which a level is ahead in its tier. The level with the smallest lead goes first."""
        tier_key = (self.rank_of(level.queue), level.priority)
        return self._leads.get(tier_key, {}).get(level, 0)

    def on_claimed(self, deliveries: list[Delivery]) -> None:
        """Add the claimed jobs to the leads of their levels, so that the next claim prefers the others in the tier."""
        counts_by_tier: dict[RankAndPriority, dict[Level, int]] = {}
        for level, count in Counter(delivery.level for delivery in deliveries).items():
            if not level.suspect:
                tier_key = (self.rank_of(level.queue), level.priority)
                counts_by_tier.setdefault(tier_key, {})[level] = count

        for tier_key, counts in counts_by_tier.items():
            # A claim starts with the smallest lead. Say `mail` has a lead of 0 and `reports` one of 10, and the claim took
            # 3 jobs from `reports`. Then `mail` has run out of jobs. Measure the leads from 10 and drop the negative ones,
            # which leaves 0 and 3. Otherwise an idle queue could save up its share and hold up the others later.
            old_leads = self._leads.get(tier_key, {})
            baseline = max(old_leads.get(level, 0) for level in counts)
            new_leads = {}
            for level in old_leads | counts:
                lead = old_leads.get(level, 0) + counts.get(level, 0) - baseline
                if lead > 0:
                    new_leads[level] = lead
            self._leads[tier_key] = new_leads
