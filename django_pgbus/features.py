"""
The features that plug into the engine, and the modules through which they do.

The engine imports no feature. As the admin finds each app's `admin` module, it finds a feature's modules by their names,
when it first needs them. An installed app is a feature too if its AppConfig sets `pgbus_feature = True`.
"""

from __future__ import annotations

from functools import cache
from importlib import import_module
from importlib.util import find_spec
from types import ModuleType
from typing import Any, Final

from django.apps import AppConfig, apps

# The packages below `django_pgbus`. Their hooks run in this order, which is the order in which they lock their tables.
FEATURES: Final = (
    "limits.breakers",
    "limits",
    "events",
    "batches",
    "workflows",
    "tasks.failure_tasks",
    "runtime.progress",
    "runtime.joblogs",
    "insights",
    "schedules",
    "streams",
    "brokers",
)


def installed() -> list[AppConfig]:
    """Return the installed apps that are features. Their hooks run after those of FEATURES."""
    return [config for config in apps.app_configs.values() if getattr(config, "pgbus_feature", False)]


def modules(name: str) -> tuple[ModuleType, ...]:
    """Import and return the module called `name` of every feature that has one."""
    # Until Django has loaded all apps, the list of packages may be incomplete, and must not be cached.
    packages = _packages() if apps.apps_ready else _packages.__wrapped__()  # `__wrapped__` bypasses the cache.
    return _modules(name, packages)


@cache
def _packages() -> tuple[str, ...]:
    """Return the features' packages as `django.setup()` finds them. A test case's `available_apps` may hide one later."""
    return (*(f"django_pgbus.{feature}" for feature in FEATURES), *(config.name for config in installed()))


@cache
def _modules(name: str, packages: tuple[str, ...]) -> tuple[ModuleType, ...]:
    paths = (f"{package}.{name}" for package in packages)
    return tuple(import_module(path) for path in paths if find_spec(path))


def attributes(module: str, name: str) -> list[Any]:
    """Return the attribute called `name` of every feature's `module` that defines it."""
    return [getattr(feature_module, name) for feature_module in modules(module) if hasattr(feature_module, name)]


def collect(module: str, name: str) -> list[Any]:
    """Return the items of the sequence called `name` of every feature's `module` that defines it."""
    return [item for items in attributes(module, name) for item in items]
