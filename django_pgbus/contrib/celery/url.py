"""Check that a broker URL does not name another database. The transport can only use the pgbus database."""

from __future__ import annotations

from typing import Any, Final

from django.db import connections
from kombu.utils.url import parse_url

from django_pgbus.conf import database_alias
from django_pgbus.worker.under_test import is_test_run

LOCAL_HOSTS: Final = frozenset({"", "localhost", "127.0.0.1", "::1"})


def url_problem(url: str) -> str | None:
    """Return why a `pgbus://` URL is refused, or None. This opens no connection."""
    try:
        parts = parse_url(url)
    except ValueError as error:
        return f"The broker URL must be 'pgbus://', got an invalid URL ({error})."
    return address_problem(parts["hostname"], parts["port"], parts["virtual_host"])


def address_problem(host: str | None, port: Any, name: str | None) -> str | None:
    """Return why these parts of a URL are refused, or None. The URL may omit any, and DATABASES may omit the name."""
    alias = database_alias()
    database_settings = connections[alias].settings_dict
    name = (name or "").strip("/")
    # Two hosts name no server if they stand alone: the alias, as in "pgbus://default", and "localhost", which kombu fills
    # in for a URL without a host.
    if host in {alias.lower(), "localhost"} and not (name or port):
        return None
    differences = []
    if host and _normalized_host(host) not in map(_normalized_host, str(database_settings["HOST"]).split(",")):
        differences.append(f"the host {host!r} instead of {database_settings['HOST'] or 'localhost'!r}")
    if port and str(port) not in str(database_settings["PORT"] or 5432).split(","):
        differences.append(f"the port {port} instead of {database_settings['PORT'] or 5432}")
    if (
        name
        and database_settings["NAME"]
        and name != database_settings["NAME"]
        and not _is_test_database_of(name, database_settings)
    ):
        differences.append(f"the database {name!r} instead of {database_settings['NAME']!r}")
    if not differences:
        return None
    return (
        f"The broker URL names {' and '.join(differences)}. The pgbus broker always uses DATABASES[{alias!r}]. "
        "Set the URL to 'pgbus://', and choose another database with PGBUS['DATABASE']."
    )


def _normalized_host(host: str) -> str:
    return "" if host.lower() in LOCAL_HOSTS or host.startswith("/") else host.lower()


def _is_test_database_of(name: str, database_settings: dict[str, Any]) -> bool:
    return is_test_run() and str(database_settings["NAME"]).startswith(
        database_settings["TEST"]["NAME"] or f"test_{name}"
    )
