"""Collect the package's SQL statements, and check the order in which a call locks tables."""

from __future__ import annotations

import importlib
import pkgutil
import re
from collections.abc import Iterator
from typing import Any

from django.db import connections

import django_pgbus
from django_pgbus.limits.admission_sql import FUNCTIONS
from django_pgbus.limits.breakers.sql import FORGIVE
from django_pgbus.limits.rate.sql import CLAIM_PROMOTED
from django_pgbus.storage.postgres import LOCK_ORDER, Statement
from django_pgbus.streams.logs_sql import ANY_LOG, LogStatement

ORDER = list(LOCK_ORDER)
LOG = re.compile(r"(\b)pgbus_stream_\d+")
LOCKING = re.compile(r"\bFOR ((NO KEY )?UPDATE|(KEY )?SHARE)\b")


def all_statements() -> Iterator[tuple[str, Statement]]:
    """Yield (dotted name, statement) for every SQL statement in the package. Per-stream statements use stream id 0."""
    seen = set()
    for module in pkgutil.walk_packages(django_pgbus.__path__, "django_pgbus."):
        if ".migrations" in module.name or ".management" in module.name or "pytest_plugin" in module.name:
            continue
        for name, attribute in vars(importlib.import_module(module.name)).items():
            # A dict may have one variant of a statement for each table.
            variants = attribute.items() if type(attribute) is dict and name.isupper() else [("", attribute)]
            for variant, value in variants:
                if isinstance(value, (Statement, LogStatement)) and id(value) not in seen:
                    seen.add(id(value))
                    path = f"{module.name}.{name}" + (f"[{variant}]" if variant else "")
                    yield path, value.of(0) if isinstance(value, LogStatement) else value


def numbered(sql: str) -> str:
    """Return the SQL with its %(name)s placeholders replaced by $1, $2 and so on, and without a final COMMIT."""
    names: list[str] = []

    def number(match: re.Match[str]) -> str:
        if match[1] not in names:
            names.append(match[1])
        return f"${names.index(match[1]) + 1}"

    return re.sub(r"%\((\w+)\)s", number, sql.removesuffix("; COMMIT")).replace("%%", "%")


def prepare(statement: Statement, alias: str = "default") -> str:
    """Prepare a statement and return PostgreSQL's error message, or an empty string on success."""
    connections[alias].ensure_connection()
    result = connections[alias].connection.pgconn.prepare(b"", numbered(statement.sent).encode())
    return "" if result.status == 1 else result.error_message.decode()


def functions_called(sql: str) -> list[str]:
    """Return the definitions of the functions for jobs that the SQL calls, directly or through each other."""
    archive = importlib.import_module("django_pgbus.migrations.0028_archive_function").ARCHIVE_SUCCESS
    known = FUNCTIONS | {"pgbus_archive_success": archive}
    called = [known[name] for name in re.findall(r"(?<!FUNCTION )\b(\w+)\(", sql) if name in known]
    return called + [inner for definition in called for inner in functions_called(definition)]


def tables_locked(sql: str) -> set[str]:
    """Return the tables whose existing rows the SQL changes or locks, also inside the functions that it calls."""
    text = re.sub(r"--[^\n]*", "", sql)
    text += "".join(functions_called(text)).replace("PERFORM", "SELECT")
    taken = set(re.findall(r"(?:UPDATE|DELETE FROM) pgbus_(\w+)", text))
    if "DO UPDATE" in text:
        taken.add(re.search(r"INSERT INTO pgbus_(\w+)", text)[1])  # type: ignore[index]
    for select, alias in re.findall(
        r"SELECT((?:(?!\bSELECT\b).)*?)FOR (?:(?:NO KEY )?UPDATE|(?:KEY )?SHARE)(?: OF (\w+))?", text, re.DOTALL
    ):
        sources = re.findall(r"(?:FROM|JOIN) pgbus_(\w+)(?: AS (\w+))?", select)
        taken |= {table for table, known_as in sources if not alias or alias == known_as}
        if alias and alias not in {known_as for _, known_as in sources}:  # The alias precedes a nested SELECT.
            taken |= set(re.findall(rf"pgbus_(\w+) AS {alias}\b", text))
    return taken


class LockOrderBroken(AssertionError):
    """A table was locked after one that comes later in the order."""


class LockGuard:
    """
    An execute wrapper that fails if a transaction locks tables out of order.

    Call `begin()` before each call to the public API.
    """

    def __init__(self) -> None:
        self._by_sql = {statement.sent: statement for _, statement in all_statements()}
        self._transaction: Any = None
        self.held: list[str] = []
        self.seen: list[str] = []

    def begin(self) -> None:
        """Forget the locks seen so far."""
        self.held = []

    def __call__(self, execute: Any, sql: str, params: Any, many: bool, context: Any) -> Any:
        blocks = context["connection"].atomic_blocks
        current = blocks[0] if blocks else None
        if current is None or current is not self._transaction:
            self._transaction, self.held = current, []
        statement = self._by_sql.get(sql) or self._by_sql.get(LOG.sub(rf"\g<1>{ANY_LOG}", str(sql)))
        # These two lock only rows that their transaction has inserted, which are exempt from the order.
        for table in statement.locks if statement and statement not in (CLAIM_PROMOTED, FORGIVE) else ():
            if table in statement.again and table in self.held:
                continue
            later = [held for held in self.held if ORDER.index(held) > ORDER.index(table)]
            if later:
                raise LockOrderBroken(f"{table} locked after {later[0]}")
            if table not in self.held:
                self.held.append(table)
            self.seen.append(table)
        return execute(sql, params, many, context)
