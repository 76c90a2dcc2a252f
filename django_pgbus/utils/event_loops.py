"""Tell whether code runs in an event loop's thread, where it must not block."""

from __future__ import annotations

import asyncio


def in_event_loop() -> bool:
    """Return whether this thread runs an event loop."""
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True
