"""Convert between Python values and what PostgreSQL stores: arrays, timestamps and text."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import UTC, datetime, timedelta
from typing import Any, Final, TypeVar

from django.db import connections
from django.db.backends.signals import connection_created

from django_pgbus.conf import database

T = TypeVar("T")

# --- Format PostgreSQL array literals for the statements that handle many jobs at once ----------------------
# psycopg formats arrays element by element in Python. Each job adds an element to several arrays, so that formatting
# would account for a third of the cost of a short job.


def numbers(values: Iterable[float | None]) -> str:
    """Return an array literal of numbers. None becomes NULL."""
    return _formatted("%s", tuple(values)).replace("None", "NULL")


def seconds(values: Iterable[float]) -> str:
    """Return an array literal of durations, rounded to microseconds. Formatting every digit takes three times as long."""
    return _formatted("%.6f", tuple(values))


def texts(values: Iterable[str | None]) -> str:
    """Return an array literal of strings. None becomes NULL."""
    return "{" + ",".join(["NULL" if value is None else _quoted(value) for value in values]) + "}"


def json_texts(values: Iterable[str]) -> str:
    """
    Join JSON documents for `string_to_array(..., chr(30))`. Valid JSON never contains that character unescaped.

    An array literal would escape every quote, which the driver escapes again and PostgreSQL then undoes twice.
    """
    return "\x1e".join(values)


def in_pages(items: Sequence[T], size: int) -> list[Sequence[T]]:
    """Divide `items` into pages of at most `size`, each for one statement or transaction."""
    return [items[start : start + size] for start in range(0, len(items), size)]


# The driver makes several copies of a statement's parameters.
MAX_PIECE_CHARACTERS: Final = 8_000_000


def pieces(values: Sequence[str], max_count: int) -> list[slice]:
    """Return the slices of `values` to send at a time. Only a slice of one value can exceed `MAX_PIECE_CHARACTERS`."""
    slices = []
    start = 0
    while start < len(values):
        count = max_count
        while count > 1 and sum(map(len, values[start : start + count])) > MAX_PIECE_CHARACTERS:
            count //= 2
        slices.append(slice(start, start + count))
        start += count
    return slices


def _formatted(element_format: str, values: tuple[float | None, ...]) -> str:
    # One format operation for the whole array is faster than one per element.
    template = ",".join([element_format] * len(values))
    return "{" + template % values + "}"


def _quoted(value: str) -> str:
    return '"' + value.replace("\\", "\\\\").replace('"', '\\"') + '"'


# --- Convert between datetimes and microseconds since 1970, the form in which the hot paths read timestamps -
# Django parses a `timestamptz` in Python, which would account for a quarter of the cost of a short job. Integers are
# parsed in C.

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_POSTGRES_EPOCH: Final = 946_684_800_000_000  # 2000-01-01, in microseconds since 1970


def from_microseconds(microseconds: int) -> datetime:
    """Return the UTC datetime for a number of microseconds since 1970."""
    # Exact for the next two centuries, and twice as fast as adding a timedelta to the epoch.
    return datetime.fromtimestamp(microseconds / 1e6, UTC)


def microseconds_of_binary(binary: bytes) -> int:
    """Return the result of PostgreSQL's `timestamptz_send()` as microseconds since 1970."""
    return int.from_bytes(binary, signed=True) + _POSTGRES_EPOCH


def microseconds(time: datetime) -> int:
    """Return an aware datetime as microseconds since 1970."""
    return (time - _EPOCH) // timedelta(microseconds=1)


# --- Find out which characters the pgbus database can store, without sending a query ------------------------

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

_encoding_by_alias: Final[dict[str, str]] = {}


def server_encoding() -> str:
    """Return the encoding that the server reported to the latest connection, or "" if there has been none."""
    alias = database()
    if alias not in _encoding_by_alias:  # The connection may have been opened before this module was imported.
        _remember_encoding(connection=connections[alias])
    return _encoding_by_alias.get(alias, "")


def storable(text: str) -> str:
    """Return `text` with backslash escapes for NUL, surrogates and characters that the database may lack."""
    text = text.replace("\x00", "\\x00")
    if text.isascii():
        return text
    # If the encoding is unknown or has no codec here, only ASCII is certain to be storable.
    codec = CODECS.get(server_encoding(), "ascii")
    return text.encode(codec, "backslashreplace").decode(codec)


def first_unstorable(text: str) -> str | None:
    """Return the first character of `text` that the database's encoding is known not to support, or None."""
    try:
        text.encode(CODECS.get(server_encoding(), "utf-8"))
    except UnicodeEncodeError as error:
        return text[error.start]
    return None


def _remember_encoding(*, connection: Any, **kwargs: Any) -> None:
    if connection.vendor != "postgresql":
        return
    info = getattr(connection.connection, "info", None)  # It is None before the connection is opened.
    if info is not None and not connection.connection.closed:
        _encoding_by_alias[connection.alias] = info.parameter_status("server_encoding") or ""


connection_created.connect(_remember_encoding, dispatch_uid="pgbus.encoding")
