"""
Read a CSV file as spreadsheets and people write it.

The header may follow title rows, spell the column names in any case, and have other columns too. Each line is parsed by
itself, so that a stray quote breaks only its own row. A field therefore cannot contain a line break.
"""

from __future__ import annotations

import codecs
import csv
import itertools
import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

DELIMITERS = (",", ";", "\t", "|")
MAX_HEADER_LINE = 50
EXTRA = "extra"  # The key under which a row keeps fields that have no column in the header.
OVERSIZED = "oversized"  # The key under which a row keeps its whole line if a field exceeds the CSV reader's limit.


class HeaderError(ValueError):
    """The file has no usable header."""


def read_table(path: Path, columns: Sequence[str]) -> Iterator[tuple[int, dict[str, Any]]]:
    """
    Yield (line number, {column: text}) for each row that is not empty. Other columns are left out.

    The file is UTF-8, or UTF-16 with a byte order mark. Bytes that are not UTF-8 arrive as lone surrogates.
    """
    with path.open("rb") as file:
        is_utf16 = file.read(2) in {codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE}
    encoding, errors = ("utf-16", "replace") if is_utf16 else ("utf-8-sig", "surrogateescape")
    with path.open(encoding=encoding, errors=errors) as file:
        lines = enumerate(file, start=1)
        delimiter, header = _find_header(lines, columns)
        for number, line in lines:
            values = _fields(line, delimiter)
            if values is None:
                yield number, {OVERSIZED: line.rstrip("\n")}
                continue
            if not any(values):
                continue
            row: dict[str, Any] = {name: text for name, text in zip(header, values, strict=False) if name in columns}
            if any(values[len(header) :]):
                row[EXTRA] = values[len(header) :]
            yield number, row


def _find_header(lines: Iterator[tuple[int, str]], columns: Sequence[str]) -> tuple[str, list[str]]:
    """Consume the lines up to the header, and return its delimiter and column names."""
    missing, is_binary = list(columns), False
    for number, line in itertools.islice(lines, MAX_HEADER_LINE):
        is_binary = is_binary or "\x00" in line
        for delimiter in DELIMITERS:
            header = [re.sub(r"[\s_-]+", "_", name.lower()) for name in _fields(line, delimiter) or ()]
            missing = min(missing, [name for name in columns if name not in header], key=len)
            if missing:
                continue
            if repeated := [name for name in columns if header.count(name) > 1]:
                raise HeaderError(f"The column {repeated[0]} appears twice in line {number}. Remove one.")
            # A delimiter at the end of the header does not add a column. A value there means that the row has shifted.
            while not header[-1]:
                header.pop()
            return delimiter, header
    if is_binary:
        raise HeaderError("Expected a CSV file, but found binary data or an unknown encoding. Save it as CSV in UTF-8.")
    raise HeaderError(
        f"Expected a header with the columns {', '.join(columns)} in the first {MAX_HEADER_LINE} lines. "
        f"Missing: {', '.join(missing)}."
    )


def _fields(line: str, delimiter: str) -> list[str] | None:
    """Return the fields of a line, or None if one exceeds the reader's size limit."""
    try:
        return [text.strip() for text in next(csv.reader([line], delimiter=delimiter, skipinitialspace=True), [])]
    except csv.Error:
        return None
