"""
Whether the run has made waits longer, whatever the machine has done meanwhile.

Where the speed of the processors changes from minute to minute, the slope of a wait tells little. So afterwards a new
installation is started beside the used one, and both get the same jobs in the same minutes: what slows one slows the other.
"""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from itertools import chain
from typing import Any, Final

from tools.benchmarks.figures import percentile

LENGTH: Final = 0.1  # of the run
RATE: Final = 1 / 3  # of that of the run, for each: two installations cost more than one at twice the rate
WARM_UP: Final = 1 / 6  # of its own length
BLOCKS: Final = 30
FEWEST: Final = 500  # waits of a series: of fewer, a 99th percentile says nothing
DRAWS: Final = 200
PERCENTILES: Final = (50, 95, 99)

Block = Mapping[str, Sequence[float]]  # the waits of some seconds, by series
Pair = tuple[Sequence[float], Sequence[float]]


def compared(used: Sequence[Block], new: Sequence[Block]) -> list[dict[str, Any]]:
    """
    Return a row for each series and percentile: seconds of both, by how many percent the used one waits longer.

    `low` and `high` are the 95 % interval of that, by drawing whole blocks anew: waits of the same seconds go together.
    """
    chance = random.Random(0)
    rows = []
    for name in sorted({name for block in used for name in block} - {"behind"}):  # Who sends is new on both sides.
        pairs = [
            (one[name], other[name]) for one, other in zip(used, new, strict=True) if one.get(name) and other.get(name)
        ]
        if len(pairs) < BLOCKS / 2 or sum(len(waits) for waits, _ in pairs) < FEWEST:
            continue
        draws = [_percentiles(chance.choices(pairs, k=len(pairs))) for _ in range(DRAWS)]
        for rank, (of_used, of_new) in _percentiles(pairs).items():
            drawn = sorted(_longer(*draw[rank]) for draw in draws)
            rows.append(
                {"name": name, "percentile": rank, "used": of_used, "new": of_new, "percent": _longer(of_used, of_new)}
                | {"low": percentile(drawn, 2.5), "high": percentile(drawn, 97.5)}
            )
    return rows


def _percentiles(pairs: Sequence[Pair]) -> dict[int, tuple[Any, Any]]:
    used, new = (sorted(chain.from_iterable(side)) for side in zip(*pairs, strict=True))
    return {rank: (percentile(used, rank), percentile(new, rank)) for rank in PERCENTILES}


def _longer(used: float, new: float) -> float:
    return 100 * (used / new - 1)
