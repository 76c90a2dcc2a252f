from tests.events.examples import nobody_subscribed
from tests.streams.logs import declared

__all__ = ["declared", "nobody_subscribed"]
