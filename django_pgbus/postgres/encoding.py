"""Find out which characters the pgbus database can store, without sending a query."""

from __future__ import annotations

from typing import Any, Final

from django.db import connections
from django.db.backends.signals import connection_created

from django_pgbus.conf import database

# The Python codec for each PostgreSQL server encoding that has an exact match. Every server encoding includes ASCII.
CODECS: Final = {
    "UTF8": "utf-8",
    "LATIN1": "iso8859-1",
    "LATIN2": "iso8859-2",
    "LATIN9": "iso8859-15",
    "WIN1250": "cp1250",
    "WIN1251": "cp1251",
    "WIN1252": "cp1252",
}

_by_alias: Final[dict[str, str]] = {}


def server_encoding() -> str:
    """Return the encoding that the server reported to the latest connection, or "" if there has been none."""
    alias = database()
    if alias not in _by_alias:  # The connection may have been opened before this module was imported.
        _remember(connection=connections[alias])
    return _by_alias.get(alias, "")


def storable(text: str) -> str:
    """Return `text` with backslash escapes for NUL, surrogates and characters that the database may lack."""
    text = text.replace("\x00", "\\x00")
    if text.isascii():
        return text
    codec = CODECS.get(server_encoding(), "ascii")
    return text.encode(codec, "backslashreplace").decode(codec)


def first_missing(text: str) -> str | None:
    """Return the first character of `text` that the database's encoding is known not to support, or None."""
    try:
        text.encode(CODECS.get(server_encoding(), "utf-8"))
    except UnicodeEncodeError as error:
        return text[error.start]
    return None


def _remember(*, connection: Any, **kwargs: Any) -> None:
    info = getattr(connection.connection, "info", None) if connection.vendor == "postgresql" else None
    if info is not None and not connection.connection.closed:
        _by_alias[connection.alias] = info.parameter_status("server_encoding") or ""


connection_created.connect(_remember, dispatch_uid="pgbus.encoding")
