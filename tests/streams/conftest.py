from tests.streams.logs import declared
from tests.support.consumer_groups import _only_declared_groups
from tests.support.unimported import unimported_streams

__all__ = ["_only_declared_groups", "declared", "unimported_streams"]
