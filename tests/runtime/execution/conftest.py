from tests.support.consumer_groups import _only_declared_groups
from tests.support.shortages import _short_waits
from tests.worker.supervising import _light_children

__all__ = ["_light_children", "_only_declared_groups", "_short_waits"]
