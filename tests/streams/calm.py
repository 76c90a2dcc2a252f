"""A stand-in for tests that handle ranges without a worker."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import Any


class Calm:
    """Surroundings of a run in which nothing happens, but for what is to happen while it waits."""

    backoff_reason = ""

    def __init__(self, meanwhile: Any = None) -> None:
        self.meanwhile = meanwhile

    def stopping(self) -> bool:
        return False

    def wait(self) -> bool:
        if self.meanwhile is not None:
            self.meanwhile()
            self.meanwhile = None
        return True

    def clean_up(self) -> None:
        pass

    def report_leases(self) -> None:
        pass

    @contextlib.contextmanager
    def interrupting(self, held: Any, timeout: float | None) -> Iterator[None]:
        yield

    with_hard_limit = interrupting
