"""
Create a Django connection that logs in like the project's pooled connections, but stays outside their pool.

The pool may be Django's own, which is `OPTIONS["pool"]`, or that of a backend from django-db-connection-pool.
"""

from __future__ import annotations

from typing import Any, Final

import psycopg
from django.db.backends.base.base import BaseDatabaseWrapper

# The package of django-db-connection-pool. It keeps one pool per alias, opens every session with the options of the first
# connection, and passes a closed connection's session settings on to the next user.
POOLING_BACKEND: Final = "dj_db_conn_pool."


def unpooled(backend: type[Any], settings: dict[str, Any], alias: str) -> Any:
    """Return an unopened connection for an entry of DATABASES."""
    options = {**settings["OPTIONS"]}
    pool = options.pop("pool", None)
    settings = {**settings, "OPTIONS": options}
    connection = backend(settings, alias)
    if _has_own_pool(backend):
        # Use the backend on which the pooling one is built. A subclass may supply the login, so keep its parameters.
        backends = (base for base in backend.__mro__ if issubclass(base, BaseDatabaseWrapper))
        plain_backend = next(base for base in backends if not _has_own_pool(base))
        get_params = connection.get_connection_params
        connection = plain_backend(settings, alias)
        connection.get_connection_params = get_params  # type: ignore[method-assign]

    # With these pool options, the login may come from the pool and not from the settings. Django connects through
    # `connection.Database`, so replace that with an object that connects as the pool would.
    pool_supplies_login = isinstance(pool, dict) and ("connection_class" in pool or "conninfo" in pool)
    if pool_supplies_login:
        connection.Database = _PoolLogin(pool)
    return connection


def _has_own_pool(backend: type[Any]) -> bool:
    return any(base.__module__.startswith(POOLING_BACKEND) for base in backend.__mro__)


class _PoolLogin:
    """Stands in for the `psycopg` module in a Django connection, and connects as psycopg's pool does."""

    def __init__(self, pool: dict[str, Any]) -> None:
        self._connection_class = pool.get("connection_class", psycopg.Connection)
        self._conninfo = pool.get("conninfo")

    def __getattr__(self, name: str) -> Any:
        return getattr(psycopg, name)

    def connect(self, **params: Any) -> Any:
        conninfo = self._conninfo() if callable(self._conninfo) else self._conninfo
        return self._connection_class.connect(conninfo or "", **params)
