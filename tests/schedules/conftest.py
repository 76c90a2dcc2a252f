from tests.schedules.support import clock, empty_registry

__all__ = ["clock", "empty_registry"]
