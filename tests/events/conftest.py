from tests.events.examples import nobody_subscribed

__all__ = ["nobody_subscribed"]
