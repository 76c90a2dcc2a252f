"""
Read a CSV file as spreadsheets save it.

The header may follow title rows, spell the column names in any case, and have other columns too.
"""

from __future__ import annotations

import contextlib
import csv
import io
import itertools
import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, TextIO

DELIMITERS = (",", ";", "\t", "|")
MAX_HEADER_ROW = 50
EXTRA = "extra"  # The key under which a row keeps fields that have no column in the header.


class UnreadableFileError(ValueError):
    """The file has no usable header, or is not valid CSV in UTF-8."""


def read_table(path: Path, columns: Sequence[str]) -> Iterator[tuple[int, dict[str, Any]]]:
    """Yield (first line's number, {column: text}) for each row that is not empty. Other columns are left out."""
    # A byte that is not UTF-8 does no harm in a column that is left out.
    content = path.read_bytes().decode("utf-8-sig", errors="replace")
    file = io.StringIO(content, newline="")
    delimiter, header, header_line = _find_header(file, columns)
    reader = csv.reader(file, delimiter=delimiter, skipinitialspace=True, strict=True)
    line = header_line + 1
    try:
        for cells in reader:
            values = [text.strip() for text in cells]
            row: dict[str, Any] = {name: text for name, text in zip(header, values, strict=False) if name in columns}
            if "\N{REPLACEMENT CHARACTER}" in "".join(row.values()):
                raise UnreadableFileError(f"Line {line} is not in UTF-8. Save the file as CSV UTF-8, and try again.")
            if any(values[len(header) :]):
                row[EXTRA] = values[len(header) :]
            if any(values):
                yield line, row
            line = header_line + reader.line_num + 1
    except csv.Error as error:
        raise UnreadableFileError(
            f"The row in line {line} is not valid CSV: {error}. Check its quotation marks."
        ) from None


def _find_header(file: TextIO, columns: Sequence[str]) -> tuple[str, list[str], int]:
    """Read the file up to the end of its header. Return the delimiter, the column names and the line number."""
    missing = list(columns)
    for delimiter in DELIMITERS:
        file.seek(0)
        reader = csv.reader(file, delimiter=delimiter, skipinitialspace=True)
        with contextlib.suppress(csv.Error):  # With the wrong delimiter, a field can exceed the reader's limit.
            for cells in itertools.islice(reader, MAX_HEADER_ROW):
                header = [re.sub(r"[\s_-]+", "_", name.strip().lower()) for name in cells]
                missing = min(missing, [name for name in columns if name not in header], key=len)
                if missing:
                    continue
                if repeated := [name for name in columns if header.count(name) > 1]:
                    raise UnreadableFileError(
                        f"The column {repeated[0]} appears twice in line {reader.line_num}. Remove one."
                    )
                # A delimiter at the end of the header adds no column. A value there means that the row has shifted.
                while not header[-1]:
                    header.pop()
                return delimiter, header, reader.line_num
    raise UnreadableFileError(
        f"Expected a header with the columns {', '.join(columns)} in the first {MAX_HEADER_ROW} rows. "
        f"Missing: {', '.join(missing)}. Check the names, and save the file as CSV in UTF-8."
    )
