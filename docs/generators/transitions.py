"""Build the table of a job's transitions from the SQL that moves, claims or requeues its row."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator
from importlib import import_module

from generators.common import table
from generators.source import by_file, modules, public, users

INTRO = """# A job's transitions

These statements insert, move, claim, requeue or delete a job. *From* and *To* are [places](glossary.md#structure):
`line` is the table `pgbus_messages`, whose jobs are ready or running. If a cell has several places, they apply to
different jobs. A dash means that the statement only inserts or only deletes. A [trigger](index.md#required-features) can
also park a job as it is claimed.

Paths are relative to `django_pgbus/`."""

PLACES = {
    "messages": "line",
    "delayed": "delayed",
    "blocked_executions": "parked",
    "dead_letters": "dead",
    "archive": "done",
}
ORDER = ["—", "delayed", "parked", "line (ready)", "line (running)", "line", "dead", "done"]
ASSIGNMENTS = re.compile(r"UPDATE pgbus_messages\b.*?\bSET\b(.*?)\bWHERE\b", re.DOTALL)


def page() -> str:
    statements = defaultdict(list)
    for name, variant, sql in _statements():
        sources, targets = _places(sql)
        if sources or targets:
            functions = by_file(user for user in public(users()[name]) if "sql." not in user)
            statements[", ".join(sources) or "—", ", ".join(targets) or "—", functions].append(name + variant)
    rows = [(*transition, by_file(names)) for transition, names in statements.items()]
    rows.sort(key=lambda row: (ORDER.index(row[0].split(", ")[0]), row[:2]))
    return f"{INTRO}\n\n{table(('From', 'To', 'Function', 'Statement'), rows)}"


def _statements() -> Iterator[tuple[str, str, str]]:
    """Yield each statement's dotted name, its key in a dict, and its SQL with the database functions that it calls."""
    from django_pgbus.limits.admission_sql import FUNCTIONS
    from django_pgbus.storage.postgres import Statement

    archiving = import_module("django_pgbus.migrations.0028_archive_function")
    functions = {**FUNCTIONS, "pgbus_archive_success": archiving.ARCHIVE_SUCCESS}
    for module in (module for module in modules().values() if module.name.endswith("sql")):
        values = vars(import_module(f"django_pgbus.{module.name}"))
        for name in module.definitions:
            variants = values[name] if isinstance(values[name], dict) else {"": values[name]}
            for key, statement in variants.items():
                if isinstance(statement, Statement):
                    called = [body for function, body in functions.items() if f"{function}(" in statement.sql]
                    sql = re.sub("--.*", "", "\n".join([statement.sql, *called]))
                    yield f"{module.name}.{name}", key and f"[{key}]", sql


def _places(sql: str) -> tuple[list[str], list[str]]:
    """Return where a statement takes jobs from, and where it puts them."""
    sources, targets = (
        [place for name, place in PLACES.items() if re.search(rf"{verb} pgbus_{name}\b", sql)]
        for verb in ("DELETE FROM", "INSERT INTO")
    )
    if sources or targets:
        return sources, targets
    assignments = " ".join(ASSIGNMENTS.findall(sql))
    if "leased_until = NULL" in assignments:
        return ["line (running)"], ["line (ready)"]
    if "leased_until" in assignments and "claimed_at" in assignments:  # A renewal keeps the time of the claim.
        return ["line (ready)"], ["line (running)"]
    return [], []
