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
    """Return the same for the parts of a URL. A part that the URL omits, or that DATABASES leaves to libpq, matches."""
    alias = database_alias()
    ours, name = connections[alias].settings_dict, (name or "").strip("/")
    if host in {alias.lower(), "localhost"} and not (name or port):  # "localhost" is also kombu's default.
        return None
    wrong = []
    if host and _host(host) not in map(_host, str(ours["HOST"]).split(",")):
        wrong.append(f"the host {host!r} instead of {ours['HOST'] or 'localhost'!r}")
    if port and str(port) not in str(ours["PORT"] or 5432).split(","):
        wrong.append(f"the port {port} instead of {ours['PORT'] or 5432}")
    if name and ours["NAME"] and name != ours["NAME"] and not _is_test_database_of(name, ours):
        wrong.append(f"the database {name!r} instead of {ours['NAME']!r}")
    if not wrong:
        return None
    return (
        f"The broker URL names {' and '.join(wrong)}. The pgbus broker always uses DATABASES[{alias!r}]. Set the URL to "
        "'pgbus://', and choose another database with PGBUS['DATABASE']."
    )


def _host(host: str) -> str:
    return "" if host.lower() in LOCAL_HOSTS or host.startswith("/") else host.lower()


def _is_test_database_of(name: str, ours: dict[str, Any]) -> bool:
    return is_test_run() and str(ours["NAME"]).startswith(ours["TEST"]["NAME"] or f"test_{name}")
