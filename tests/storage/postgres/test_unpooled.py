"""A connection outside the project's pool logs in as the pool does. tests/real_site shows it with a worker."""

from __future__ import annotations

import psycopg
import pytest
from django.db import DataError, connection

from tests.support.sessions import connected, execute

pytestmark = pytest.mark.django_db(transaction=True)

CONNINFO = "application_name=from-the-pool"


class NamedConnection(psycopg.Connection):
    @classmethod
    def connect(cls, conninfo="", **params):
        return super().connect(CONNINFO, **params)


@pytest.mark.parametrize(
    "pool",
    [{"conninfo": CONNINFO}, {"conninfo": lambda: CONNINFO}, {"connection_class": NamedConnection}],
    ids=["conninfo", "callable conninfo", "connection_class"],
)
def test_the_login_options_of_the_pool_apply_outside_it(pool):
    with connected(OPTIONS={"pool": pool}):
        assert execute("SHOW application_name") == [("from-the-pool",)]
        assert connection.pool is None
        with pytest.raises(DataError):  # Django still finds the error classes of psycopg, and translates them.
            execute("SELECT 1 / 0")
