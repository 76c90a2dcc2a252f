from tests.streams.logs import declared

__all__ = ["declared"]
