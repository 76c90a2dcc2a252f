"""
Import an order file as one batch, with one job per row.

The batch's `with` block is a transaction, so a file is enqueued completely or not at all. A concurrent import of the
same orders waits for that transaction. A report is emailed when every row has been saved or has failed.

pgbus rejects characters that PostgreSQL cannot store, such as a NUL byte. The importer escapes them (`\\x00`) and
enqueues the row again, so that it becomes a readable dead letter. A row that is too large, or repeats an order number
with other values, is enqueued with its refusal, so that the import lists it like any invalid row. `import_order` is
unique, so a row that is already enqueued with the same values is counted as a duplicate.
"""

from __future__ import annotations

import contextlib
import itertools
import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from django_pgbus import Batch, InvalidPayload, JobNotUnique, enqueue_many
from shop import rows
from shop.reports import mail_broken_rows, mail_report
from shop.tasks import import_order

TITLE = "Import of "  # The description of an import's batch starts with this.
_NOT_STORABLE = re.compile("[\x00\ud800-\udfff]")

Line = tuple[int, dict[str, Any]]


@dataclass(slots=True)
class Imported:
    """The result of an import: `read == enqueued + len(duplicates)`. Lists hold line numbers."""

    batch: int = 0
    date_order: str = ""
    read: int = 0
    enqueued: int = 0
    duplicates: list[int] = field(default_factory=list)
    escaped: list[int] = field(default_factory=list)


def import_file(
    path: Path,
    *,
    date_order: str = "",
    name: str = "",
    key: str | None = None,
    properties: dict[str, Any] | None = None,
    chunk: int = 500,
    on_chunk: Callable[[Imported], None] | None = None,
) -> Imported:
    """
    Enqueue one job per row of the file in a single transaction, and return the result.

    An upload has its original `name`, and a `key` and `properties` for its batch. `on_chunk` is called after each chunk,
    before anything is committed.
    """
    imported = Imported(date_order=date_order)
    name = _escape(name or path.name)
    all_lines = rows.read(path, date_order)
    properties = {"file": name, "rows": len(all_lines), **(properties or {})}
    with Batch(
        TITLE + name, key=key, properties=properties, on_finish=mail_report, on_failure=mail_broken_rows
    ) as batch:
        imported.batch = batch.id
        for lines in _chunks(_refuse_contradictions(all_lines), chunk):
            _send(lines, imported)
            if on_chunk:
                on_chunk(imported)
    return imported


def _refuse_contradictions(lines: Iterable[Line]) -> Iterator[Line]:
    """Refuse a row that repeats an order number with other values. As jobs, either of the two could be saved first."""
    first_rows: dict[int, tuple[int, rows.OrderRow]] = {}
    for number, row in lines:
        with contextlib.suppress(rows.BrokenRowError):  # An invalid row's job reports the error.
            order = rows.validate(row)
            first_line, first_order = first_rows.setdefault(order.order_id, (number, order))
            if order != first_order:
                row[rows.REFUSAL] = f"order {order.order_id} has other values in line {first_line}"
        yield number, row


def _send(lines: list[Line], imported: Imported) -> None:
    imported.read += len(lines)
    try:
        calls = [([row], {"line": number, "batch": imported.batch}) for number, row in lines]
        results = enqueue_many(import_order, calls)
    except InvalidPayload:  # Nothing was enqueued. Retry row by row to find the invalid one.
        for number, row in lines:
            _send_one(number, row, imported)
        return
    duplicates = [line[0] for line, result in zip(lines, results, strict=True) if isinstance(result, JobNotUnique)]
    imported.duplicates += duplicates
    imported.enqueued += len(lines) - len(duplicates)


def _send_one(number: int, row: dict[str, Any], imported: Imported) -> None:
    try:
        try:
            import_order.enqueue(row, line=number, batch=imported.batch)
        except InvalidPayload:
            import_order.enqueue(escape_row(row), line=number, batch=imported.batch)
            imported.escaped.append(number)
    except InvalidPayload as error:
        if "hash" in row:  # Even the refusal is too large.
            raise
        _send_one(number, {rows.REFUSAL: str(error), "hash": rows.identity(row)}, imported)
    except JobNotUnique:
        imported.duplicates.append(number)
    else:
        imported.enqueued += 1


def escape_row(row: dict[str, Any]) -> dict[str, Any]:
    """Return a copy of the row in which characters that PostgreSQL cannot store are escaped."""
    return {
        name: [_escape(text) for text in value] if isinstance(value, list) else _escape(value)
        for name, value in row.items()
    }


def _escape(text: str) -> str:
    return _NOT_STORABLE.sub(lambda found: found[0].encode("unicode_escape").decode(), text)


def _chunks(lines: Iterable[Line], size: int) -> Iterator[list[Line]]:
    lines = iter(lines)
    while part := list(itertools.islice(lines, size)):
        yield part
