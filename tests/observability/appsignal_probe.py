"""Record what the AppSignal probe reports."""

from __future__ import annotations

import sys
from types import ModuleType
from typing import Any

import pytest


class Minute:
    """What AppSignal was told since somebody looked."""

    def __init__(self) -> None:
        self.gauges: dict[tuple[Any, ...], float] = {}
        self.counters: dict[tuple[Any, ...], float] = {}
        self.probes: dict[str, Any] = {}

    def set_gauge(self, name: str, value: float, tags: dict[str, Any] | None = None) -> None:
        self.gauges[name, *(tags or {}).values()] = value

    def increment_counter(self, name: str, value: float, tags: dict[str, Any] | None = None) -> None:
        key = (name, *(tags or {}).values())
        self.counters[key] = self.counters.get(key, 0) + value

    def register(self, name: str, probe: Any) -> None:
        self.probes[name] = probe


@pytest.fixture
def minute(monkeypatch: pytest.MonkeyPatch) -> Minute:
    """The part of the package that we call, in its place."""
    told = Minute()
    package, probes = ModuleType("appsignal"), ModuleType("appsignal.probes")
    package.set_gauge, package.increment_counter, package.probes = told.set_gauge, told.increment_counter, probes  # type: ignore[attr-defined]
    probes.register = told.register  # type: ignore[attr-defined]
    monkeypatch.setitem(sys.modules, "appsignal", package)
    monkeypatch.setitem(sys.modules, "appsignal.probes", probes)
    return told
