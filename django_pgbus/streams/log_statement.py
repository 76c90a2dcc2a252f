"""SQL templates for the table of any stream. In a template, `pgbus_stream_0` is the placeholder for the table name."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache
from typing import Final

from django_pgbus.postgres import Statement

ANY_LOG: Final = "pgbus_stream_0"


@dataclass(frozen=True, slots=True, kw_only=True)
class LogStatement:
    """A SQL template for a stream's table. As in `Statement`, `locks` lists the tables whose rows it locks, in order."""

    sql: str
    locks: tuple[str, ...] = ()

    def of(self, stream: int) -> Statement:
        """Return the statement for the table of the stream with this id."""
        return _statement(self, stream)

    def of_each(self, streams: Sequence[int]) -> Statement:
        """Return one statement that combines the results for all these streams with UNION ALL."""
        parts = [_statement(self, stream).sql for stream in streams]
        return Statement(sql="\nUNION ALL\n".join(parts), locks=self.locks)


def log_table(stream: int) -> str:
    """Return the name of a stream's table. The names of its sequence and partitions start with this name."""
    return f"pgbus_stream_{stream:d}"


@cache
def _statement(template: LogStatement, stream: int) -> Statement:
    return Statement(sql=template.sql.replace(ANY_LOG, log_table(stream)), locks=template.locks)
