"""Settings whose USER and PASSWORD are wrong, because the pool supplies them."""

import os

import psycopg

from tests.real_site.routing.settings import *  # noqa: F403
from tests.real_site.routing.settings import DATABASES

default = DATABASES["default"]
login = {"user": default["USER"], "password": default["PASSWORD"]}


class TokenConnection(psycopg.Connection):
    @classmethod
    def connect(cls, *args, **kwargs):
        return super().connect(*args, **kwargs | login)


if os.environ["ROUTING_POOL_OPTION"] == "connection_class":
    default |= {"USER": "replaced", "PASSWORD": "", "OPTIONS": {"pool": {"connection_class": TokenConnection}}}
else:
    pool = {"conninfo": lambda: psycopg.conninfo.make_conninfo(**login)}
    default |= {"USER": "", "PASSWORD": "", "OPTIONS": {"pool": pool}}
