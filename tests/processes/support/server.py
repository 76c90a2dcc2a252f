"""A dedicated PostgreSQL server that a test can stop and start while workers are running."""

from __future__ import annotations

import contextlib
import os
import secrets
import time
from collections.abc import Iterator, Mapping
from pathlib import Path
from unittest import mock

import psycopg
from django.core.management import call_command
from django.db import connections
from django.db.utils import load_backend

from django_pgbus.embedded import EmbeddedPostgres
from tests.processes.support.harness import prepare_runs
from tests.settings import temporary_server_directory

# With synchronous_commit on, commits reach the operating system and so survive a kill of the server.
SETTINGS = {"fsync": "off", "synchronous_commit": "on", "full_page_writes": "on"}


class Server:
    """A dedicated server and the database settings that workers use to connect to it."""

    def __init__(self, place: Path | None = None, options: Mapping[str, str] = SETTINGS) -> None:
        folder = (place or temporary_server_directory()) / f"pgbus-away-{secrets.token_hex(4)}"
        self.postgres = EmbeddedPostgres(folder, keep=False)
        self.options = options
        self.postgres.start(**options)
        self.settings = {**connections["default"].settings_dict, **self.postgres.database(), "OPTIONS": {}}

    def stop(self, mode: str = "immediate") -> None:
        connections["default"].close()
        self.postgres.stop(mode)

    def start(self) -> float:
        """Restart the server and return the monotonic time at which it accepted a connection."""
        self.postgres.start(**self.options)
        with psycopg.connect(**self.postgres.dsn):
            return time.monotonic()


@contextlib.contextmanager
def own_server(place: Path | None = None, options: Mapping[str, str] = SETTINGS) -> Iterator[Server]:
    """Point the `default` alias at a dedicated server inside the block. May raise EmbeddedPostgresError."""
    before = connections["default"]
    server = Server(place, options)
    wrapper = load_backend(server.settings["ENGINE"]).DatabaseWrapper(server.settings, "default")
    connections["default"] = wrapper
    try:
        with mock.patch.dict(os.environ):  # `migrate` would replace the exported names of the test databases.
            call_command("migrate", verbosity=0)
        prepare_runs()
        yield server
    finally:
        with contextlib.suppress(Exception):
            wrapper.close()
        connections["default"] = before
        server.postgres.stop("immediate")
