"""Every Django process of a project runs `django.setup()`, so it must load little of pgbus."""

from __future__ import annotations

from fnmatch import fnmatchcase

from django_pgbus.features import FEATURES
from tools.benchmarks.startup import set_up

# Before you add a module here, try to import it where it is used. tools/benchmarks/startup.py measures the cost.
ALLOWED = (
    *("apps", "checks", "conf", "durations", "exceptions", "features", "models", "reprs", "signals"),
    *("admin", "admin.errors", "admin.errors.entry"),
    *("log", "log.isolation", "log.core"),
    *("postgres", "postgres.driver", "postgres.locks", "postgres.retrying", "postgres.statement", "postgres.values"),
    *("queues", "tasks", "tasks.compat", "tasks.listeners", "worker"),
    *("limits.concurrency", "limits.rate", "limits.uniqueness"),
    *(f"{feature}{module}" for feature in FEATURES for module in ("", ".apps", ".log")),
    "*.models",
)


def test_setup_imports_only_the_listed_modules():
    modules = set_up("django_pgbus")["modules"]
    ours = [name.removeprefix("django_pgbus.") for name in modules if name.startswith("django_pgbus.")]
    assert "admin" in ours
    assert [name for name in ours if not any(fnmatchcase(name, pattern) for pattern in ALLOWED)] == []
