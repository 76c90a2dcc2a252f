from tests.schedules.support import empty_registry
from tests.storage.releases.deployed import deployed

__all__ = ["deployed", "empty_registry"]
