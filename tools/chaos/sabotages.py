"""All sabotages; `run.py --sabotage NAME` runs the chaos of one, `--tests` its tests."""

from __future__ import annotations

from typing import Final

from tools.chaos.sabotage import Sabotage
from tools.chaos.sabotages_events import EVENTS
from tools.chaos.sabotages_keys import KEYS
from tools.chaos.sabotages_limits import LIMITS
from tools.chaos.sabotages_queues import QUEUES
from tools.chaos.sabotages_streams import STREAMS
from tools.chaos.sabotages_worker import WORKER

SABOTAGES: Final[dict[str, Sabotage]] = {
    sabotage.name: sabotage for sabotage in (*QUEUES, *LIMITS, *KEYS, *EVENTS, *STREAMS, *WORKER)
}
