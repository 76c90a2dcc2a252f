from tests.releases.deployed import deployed
from tests.schedules.support import empty_registry

__all__ = ["deployed", "empty_registry"]
