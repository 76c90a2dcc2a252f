from tests.streams.logs import declared
from tests.support.consumer import clock, unpaced, worker
from tests.worker.coroutines import outcomes, pool
from tests.worker.supervising import _light_children

__all__ = ["_light_children", "clock", "declared", "outcomes", "pool", "unpaced", "worker"]
