"""The value of a broker's TRANSPORT in tests that need no NATS server."""

from typing import Final

MEMORY_TRANSPORT: Final = "django_pgbus.brokers.transports.memory.MemoryTransport"
