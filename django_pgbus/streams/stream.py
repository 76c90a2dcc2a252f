"""
The `Stream` class, which declares a stream, appends to it and reads from it.

    ledger = Stream("ledger", retention=timedelta(days=90))

    ledger.append({"account": 7, "amount": "12.50"})

`migrate` creates the streams that are declared in a `streams` or `handlers` module of an installed app. For a stream
that is declared anywhere else, call `ensure()`.

Several `Stream` objects may name one stream, and any of them may give an option. They are merged into one `Declared` in the
registry `streams`. An option that none of them gives is `UNSET`. For the retention, that stores nothing
(but see `removed_retention.py`), whereas None means forever.
"""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from datetime import timedelta
from typing import Any, Final, Literal, TypeGuard

from asgiref.sync import sync_to_async
from django.db import DatabaseError

from django_pgbus.exceptions import InvalidPayloadType, InvalidStream, StreamDoesNotExist
from django_pgbus.storage.formats import bulk
from django_pgbus.storage.formats.payload import decode_value, encode_value
from django_pgbus.storage.postgres.retrying import sqlstate
from django_pgbus.streams import appending, logs, logs_sql
from django_pgbus.streams.entry import Entry
from django_pgbus.streams.logs_sql import LogStatement
from django_pgbus.utils.durations import as_seconds, looks_like_days
from django_pgbus.utils.reprs import short_repr

MAX_NAME_LENGTH: Final = 100
MAX_READ_ENTRIES: Final = 10_000  # The highest `limit` that read() accepts.
MAX_POSITION: Final = 1 << 62  # The highest `after` that read() accepts, well within PostgreSQL's bigint.
MAX_PARTITION_SIZE: Final = 1 << 40
MAX_RETENTION_SECONDS: Final = 1e9  # about 31 years
_INVALID_CHARACTER: Final = re.compile(r"[^A-Za-z0-9_.:-]")


class _Unset:
    """The type of `UNSET`, the default of an option for which None has a meaning of its own."""

    def __repr__(self) -> str:
        return "unset"


UNSET: Final[Any] = _Unset()


@dataclass(frozen=True, slots=True, kw_only=True)
class Declared:
    """A stream's declaration in code. An option is UNSET if no declaration specifies it."""

    name: str
    retention: timedelta | None = UNSET
    partition_size: int = UNSET
    # False if the name only appears in `@consume`, and no Stream() declares it.
    has_stream_object: bool = field(default=True, compare=False)
    # The first module that specifies the retention. It tells `storage/releases/` which app the declaration belongs to.
    module: str = field(default="", compare=False)
    # True if the retention is a bare number so small that days were probably meant. A system check warns of it.
    may_mean_days: bool = field(default=False, compare=False)
    is_shared_by_tenants: bool = field(default=False, compare=False)  # True if a Stream() has per_tenant=False.


@dataclass(frozen=True, slots=True, kw_only=True)
class Lag:
    """
    How far a consumer group is behind.

    entries: the distance from the group's oldest unfinished position to the end of the stream.
    seconds: how long the oldest of these entries has been waiting.
    """

    entries: int
    seconds: float


# The streams declared in this process, by name.
streams: dict[str, Declared] = {}


def per_tenant_problem(value: object) -> str | None:
    """Return an error message unless this is a valid `per_tenant` of a stream or a consumer."""
    if value is None or value is False:
        return None
    return (
        f"per_tenant must be False, because entries have no tenant, got {short_repr(value)}. Put the tenant in the "
        "entry's payload, and select or compare it where you read the entry."
    )


class Stream:
    """
    An ordered, append-only log of entries that any number of consumer groups can read.

    name: 1 to 100 ASCII letters, digits or the characters `_-.:`.
    retention: how long entries are kept, in seconds or as a timedelta. None, the default of a new stream, keeps them
        forever. Entries that a group has not handled are kept longer. You can change or remove the retention later.
        While the workers of several releases run, the longest one applies.
    partition_size: the number of positions in each partition, by default 10,000,000. Retention drops whole partitions.
        The size is fixed when the stream is created.
    per_tenant: with django-tenants, pass False to confirm that all tenants read and write the same entries, unless one of
        the stream's consumers confirms it.

    Invalid arguments raise InvalidStream.
    """

    def __init__(
        self,
        name: str,
        *,
        retention: float | timedelta | None = UNSET,
        partition_size: int = UNSET,
        per_tenant: Literal[False] | None = None,
    ) -> None:
        declared = Declared(
            name=check_stream_name(name),
            retention=_checked_retention(name, retention),
            partition_size=_checked_size(name, partition_size),
        )

        if problem := per_tenant_problem(per_tenant):
            raise InvalidStream(problem)

        earlier = streams.get(name, declared)

        # The first module that specifies the retention tells to which app that option belongs.
        module = earlier.module
        if not module and retention is not UNSET:
            module = _calling_module()

        streams[name] = replace(
            declared,
            module=module,
            may_mean_days=earlier.may_mean_days or looks_like_days(retention),
            is_shared_by_tenants=earlier.is_shared_by_tenants or per_tenant is False,
            retention=_merge_option(name, "retention", earlier.retention, declared.retention),
            partition_size=_merge_option(name, "partition_size", earlier.partition_size, declared.partition_size),
        )
        self.name = name

    def append(self, payload: Any = None) -> int:
        """
        Append an entry in the caller's transaction, and return its position.

        If the transaction rolls back, the entry is discarded and its position stays unused. Raises InvalidPayload
        (before any SQL runs) or StreamDoesNotExist.
        """
        return appending.append(self.name, encode_value(payload, "payload", "The payload takes"))

    def append_many(self, payloads: Iterable[Any]) -> int:
        """
        Append several entries atomically and in order, and return how many were appended.

        Uses one INSERT, or COPY for more than 1,000 entries or very large ones. Raises InvalidPayload (before any SQL
        runs) or StreamDoesNotExist.
        """
        # These types are iterable, but passing one here is almost certainly a mistake.
        if isinstance(payloads, (str, bytes, bytearray, Mapping)):
            given = type(payloads).__name__
            raise InvalidPayloadType(
                f"append_many() expects a list of payloads, got {given}. To append one entry, use append(payload).",
                path="payloads",
            )

        encoded = bulk.encode_all(payloads, "payloads", _encoded, size=len)
        return appending.append_many(self.name, encoded) if encoded else 0

    def read(self, after: int = 0, limit: int = 100) -> list[Entry]:
        """
        Return up to `limit` entries after the position `after`, in order. `limit` can be at most 10,000.

        Only the entries that are visible now are returned. A missing position may belong to a running transaction and
        appear later. Consumer groups wait for such entries, but this method does not.
        """
        _check_number("after", after, 0, MAX_POSITION)
        _check_number("limit", limit, 1, MAX_READ_ENTRIES)

        rows = self._query(logs_sql.READ, after=after, limit=limit)

        return [
            Entry(self.name, position, decode_value(text), at=microseconds) for position, text, microseconds in rows
        ]

    def head(self) -> int:
        """Return the last position that was issued, whether or not its entry is committed. Return 0 for an unused stream."""
        ((head,),) = self._query(logs_sql.HEAD)
        return int(head)

    def lag(self, group: str) -> Lag:
        """
        Return how far a group is behind. Raises StreamDoesNotExist if there is no such group.

        The lag counts every position from the lowest unfinished one to the end of the stream. So while one failed entry
        waits for a retry, all later entries count, even if they were handled. Rolled-back positions also count until
        the group has passed them.
        """
        group_rows = logs_sql.COMMITTED.tuples(stream=logs.find(self.name).id, group=group)
        if not group_rows:
            raise StreamDoesNotExist(
                f"The stream {self.name!r} has no group {group!r}. A group is created by `migrate` or a worker."
            )

        ((committed,),) = group_rows
        entries = max(0, self.head() - committed)
        if not entries:
            return Lag(entries=0, seconds=0.0)

        age_rows = self._query(logs_sql.OLDEST_AGE, after=committed)
        if not age_rows:  # The remaining positions have no visible entries, as after a rollback.
            return Lag(entries=entries, seconds=0.0)

        ((seconds,),) = age_rows
        return Lag(entries=entries, seconds=max(0.0, seconds))

    def ensure(self) -> bool:
        """
        Create the stream in the database if it does not exist, and return whether it was created.

        Runs in the caller's transaction if there is one. Concurrent calls are safe.
        """
        return ensure(self.name)

    def id(self) -> int:
        """Return the stream's database id. Raises StreamDoesNotExist."""
        return logs.find(self.name).id

    async def aappend(self, payload: Any = None) -> int:
        """See append()."""
        return await sync_to_async(self.append, thread_sensitive=True)(payload)

    async def aappend_many(self, payloads: Iterable[Any]) -> int:
        """See append_many()."""
        return await sync_to_async(self.append_many, thread_sensitive=True)(payloads)

    async def aread(self, after: int = 0, limit: int = 100) -> list[Entry]:
        """See read()."""
        return await sync_to_async(self.read, thread_sensitive=True)(after, limit)

    async def ahead(self) -> int:
        """See head()."""
        return await sync_to_async(self.head, thread_sensitive=True)()

    async def alag(self, group: str) -> Lag:
        """See lag()."""
        return await sync_to_async(self.lag, thread_sensitive=True)(group)

    async def aensure(self) -> bool:
        """See ensure()."""
        return await sync_to_async(self.ensure, thread_sensitive=True)()

    def __repr__(self) -> str:
        return f"Stream({self.name!r})"

    def _query(self, template: LogStatement, **params: Any) -> list[tuple[Any, ...]]:
        """Run a statement on this stream's table, and return its rows. Raises StreamDoesNotExist."""
        try:
            return template.of(logs.find(self.name).id).tuples(**params)
        except DatabaseError as error:
            if sqlstate(error) != appending.NO_TABLE:
                raise
            # The table was dropped after find() cached its id.
            logs.forget(self.name)
            raise logs.does_not_exist(self.name) from error


def register_name(name: str) -> None:
    """Register a stream that `@consume` names, so that it is created even if no Stream() declares it."""
    streams.setdefault(name, Declared(name=check_stream_name(name), has_stream_object=False))


def ensure(name: str, *, keeps_retention: bool = False) -> bool:
    """
    Create a stream with its declared options, and return whether it was created. Locks: streams.

    If the stream exists, store its declared retention instead. The caller prevents that with `keeps_retention` while
    another release of the project declares a longer one.
    """
    declared = streams.get(name) or Declared(name=name)
    was_created = logs.ensure(name, **_options(declared))

    specifies_retention = declared.retention is not UNSET
    if specifies_retention and not was_created and not keeps_retention:
        logs.set_retention(name, declared.retention)
    return was_created


def declare_after_flush() -> int:
    """
    Recreate the declared streams after `flush`, and return how many were created.

    `flush` only empties the tables of models, so the old stream tables are dropped here first. Locks: streams.
    """
    logs.forget()  # The cached ids belong to the rows that `flush` has deleted.

    # An old table that was never used is given back to its stream, which is faster than creating it again.
    wanted = (logs.StreamSpec(name=name, **_options(declared)) for name, declared in streams.items())
    logs.drop_orphaned_tables(wanted)

    return sum(ensure(name) for name in sorted(streams))


def _calling_module() -> str:
    """Return the name of the module that called `Stream()`."""
    frame = inspect.currentframe()
    while frame is not None and frame.f_globals is globals():
        frame = frame.f_back
    return str(frame.f_globals.get("__name__", "")) if frame else ""


def _options(declared: Declared) -> dict[str, Any]:
    """Return the options that the declaration specifies, as keyword arguments."""
    options = {"retention": declared.retention, "partition_size": declared.partition_size}
    return {name: value for name, value in options.items() if value is not UNSET}


def _encoded(index: int, payload: Any) -> str:
    """Return one payload of append_many() as JSON. An error names it by its index, as in "payloads[3] takes ..."."""
    label = f"payloads[{index}]"
    return encode_value(payload, label, f"{label} takes")


def _merge_option(name: str, option: str, earlier_value: Any, new_value: Any) -> Any:
    """Return the value of an option across two declarations of a stream. Raise InvalidStream if they give different ones."""
    if new_value is UNSET:
        return earlier_value
    if earlier_value is not UNSET and earlier_value != new_value:
        raise InvalidStream(
            f"The stream {name!r} is declared twice, with {option}={_format_option(earlier_value)} "
            f"and with {option}={_format_option(new_value)}. "
            f'Set the option in one place, and use Stream("{name}") everywhere else.'
        )
    return new_value


def _format_option(value: Any) -> str:
    return f"{value.total_seconds():g} seconds" if isinstance(value, timedelta) else repr(value)


def check_stream_name(name: object) -> str:
    """Return the name if it is a valid stream name. Otherwise raise InvalidStream."""
    rule = f"A stream name must be 1 to {MAX_NAME_LENGTH} ASCII letters, digits or the characters '_-.:'"
    if not isinstance(name, str):
        raise InvalidStream(f"A stream name must be a string, got {short_repr(name)}.")
    if not name:
        raise InvalidStream(f"{rule}, got an empty string.")
    if len(name) > MAX_NAME_LENGTH:
        raise InvalidStream(f"{rule}, but {name[:20]!r}... has {len(name)} characters.")
    if invalid := _INVALID_CHARACTER.search(name):
        raise InvalidStream(f"{rule}, but {name!r} contains {invalid[0]!r}.")
    return name


def _checked_retention(name: str, value: Any) -> Any:
    """Return the `retention` option as a timedelta. None and UNSET are returned unchanged."""
    if value is None or value is UNSET:
        return value

    seconds = as_seconds(value)  # None if the value is no duration
    if seconds is None or not 0 <= seconds < MAX_RETENTION_SECONDS:
        raise InvalidStream(
            f"Stream {name!r}: retention must be a non-negative number of seconds, a timedelta, or None to keep "
            f"entries forever, got {short_repr(value)}."
        )
    return timedelta(seconds=seconds)


def _checked_size(name: str, value: Any) -> Any:
    if value is UNSET:
        return value
    if not is_integer_between(value, 1, MAX_PARTITION_SIZE):
        raise InvalidStream(
            f"Stream {name!r}: partition_size must be an integer from 1 to 2 ** 40, got {short_repr(value)}."
        )
    return value


def _check_number(name: str, value: object, low: int, high: int) -> None:
    if not is_integer_between(value, low, high):
        raise ValueError(f"{name} must be an integer from {low} to {high}, got {short_repr(value)}.")


def is_integer_between(value: object, low: int, high: int) -> TypeGuard[int]:
    """Return whether a value is an integer from `low` to `high`. True and False do not count as integers."""
    return isinstance(value, int) and not isinstance(value, bool) and low <= value <= high
