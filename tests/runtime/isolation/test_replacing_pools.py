"""Kept sessions replace only a pool that does nothing but hold sessions."""

from __future__ import annotations

import psycopg
import pytest
from django.db import connections
from django.db.backends.postgresql.base import DatabaseWrapper

from django_pgbus.runtime.isolation import kept_sessions


@pytest.fixture
def keeps_pool(monkeypatch):
    def replace(pool, backend=DatabaseWrapper):
        database = connections.settings["default"] | {"OPTIONS": {"pool": pool}}
        with monkeypatch.context() as patch:
            patch.setattr(connections, "settings", {"default": database})
            patch.setattr(connections, "create_connection", lambda alias: backend(database, alias))
            kept_sessions.replace_pools()
        return "pool" in database["OPTIONS"]

    return replace


@pytest.mark.parametrize("pool", [True, {"min_size": 2, "max_size": 4, "timeout": 10, "max_lifetime": 600}])
def test_a_pool_with_only_sizes_and_times_is_replaced(keeps_pool, pool):
    assert not keeps_pool(pool)


@pytest.mark.parametrize(
    "option",
    [
        {"connection_class": psycopg.Connection},
        {"conninfo": "user=shop"},
        {"kwargs": dict},
        {"configure": print},
        {"check": print},
        {"reset": print},
    ],
    ids=lambda option: next(iter(option)),
)
def test_a_pool_that_may_log_in_or_prepare_sessions_stays(keeps_pool, option):
    assert keeps_pool({"max_size": 4} | option)


@pytest.mark.parametrize(
    ("overridden", "stays"),
    [("pool", True), ("get_new_connection", True), ("init_connection_state", True), ("get_connection_params", False)],
)
def test_the_pool_stays_if_the_backend_takes_part_in_it(keeps_pool, overridden, stays):
    backend = type("Backend", (DatabaseWrapper,), {overridden: lambda self: None})
    assert keeps_pool(True, backend) == stays
