"""Write results to stdout, and notes, progress and questions to stderr."""

from __future__ import annotations

import json
import shutil
import sys
import time
import unicodedata
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import Any, Final
from uuid import UUID

from django.core.management.base import CommandError, OutputWrapper

from django_pgbus.management.cli.base import Document, UsageError
from django_pgbus.queues.stats import Count
from django_pgbus.reporting.formatting import aware
from django_pgbus.reporting.health import age
from django_pgbus.reprs import escaped as escaped

CLEAR_SCREEN: Final = "\x1b[H\x1b[2J"
CLEAR_LINE: Final = "\r\x1b[K"
PROGRESS_LOG_SECONDS: Final = 2.0  # the interval between progress lines if stderr is not a terminal


class Terminal:
    """The streams of one command. Every method escapes the text that it is given."""

    def __init__(self, stdout: OutputWrapper, stderr: OutputWrapper, *, as_json: bool, quiet: bool) -> None:
        self.as_json = as_json
        self._stdout, self._stderr, self._quiet = stdout, stderr, quiet
        self._progress_shown = False
        self._progress_logged_at = time.monotonic()

    def result(self, document: Document, render: Callable[[Terminal, Document], None]) -> None:
        """Print `document` as one line of JSON, or as text by calling `render`."""
        if self.as_json:
            self.line(json.dumps(document, default=_json_value))  # The output is ASCII, so JSON does the escaping.
        else:
            render(self, document)
        self._stdout.flush()

    def line(self, line: str = "") -> None:
        """Print one line of the result."""
        self._write(self._stdout, f"{escaped(line)}\n")

    def block(self, lines: str) -> None:
        """Print text that has several lines. They are indented, so they cannot pass for the command's own output."""
        for line in lines.rstrip("\n").split("\n"):
            self.line(f"  {line}".rstrip(" "))

    def table(self, head: Sequence[str], rows: Iterable[Sequence[Any]]) -> None:
        """Print a table. Long cells are shortened only on a terminal, so that a pipe gets them whole."""
        columns = shutil.get_terminal_size().columns if self._stdout.isatty() else None
        for line in table(head, rows, columns=columns):
            self.line(line)

    def clear(self) -> None:
        """Clear the screen, or print an empty line if stdout is not a terminal."""
        if not self.as_json:
            self._write(self._stdout, CLEAR_SCREEN if self._stdout.isatty() else "\n")

    def note(self, line: str) -> None:
        """Print a line that is not part of the result."""
        self._stdout.flush()
        self._write(self._stderr, f"{escaped(line)}\n")

    def progress(self, line: str) -> None:
        """Show how far a long operation is: in place on a terminal, otherwise as a line every few seconds."""
        if self._quiet:
            return
        if self._stderr.isatty():
            self._write(self._stderr, escaped(line))
            self._progress_shown = True
        elif time.monotonic() - self._progress_logged_at >= PROGRESS_LOG_SECONDS:
            self._progress_logged_at = time.monotonic()
            self.note(line)

    def end_progress(self) -> None:
        """Remove the progress line from the terminal."""
        if self._progress_shown:
            self._progress_shown = False
            self._write(self._stderr, CLEAR_LINE)

    def confirm(self, question: str) -> None:
        """Ask a question, and raise CommandError unless the user agrees."""
        if sys.stdin is None or not sys.stdin.isatty():
            raise UsageError(f"{question} There is no terminal to ask on. Pass --yes to confirm, or --dry-run.")
        self._write(self._stderr, f"{escaped(question)} [y/N] ")
        if sys.stdin.readline().strip().lower() not in {"y", "yes"}:
            raise CommandError("Not confirmed. Nothing was changed.")

    def _write(self, stream: OutputWrapper, output: str) -> None:
        self.end_progress()
        encoding = getattr(stream, "encoding", None) or "utf-8"
        # `style_func=str` keeps Django from colouring everything on stderr as an error.
        stream.write(output.encode(encoding, "backslashreplace").decode(encoding), style_func=str, ending="")
        if stream is self._stderr:
            stream.flush()


def _json_value(value: Any) -> Any:
    match value:
        case datetime():
            return aware(value).astimezone(UTC).isoformat()
        case Count():
            return {"number": value.number, "more": value.more}
        case UUID():
            return str(value)
    raise TypeError(f"Cannot write a {type(value).__name__} as JSON.")


# --- Format values and tables for a terminal ----------------------------------------------------------------
# Stored text is untrusted: it may contain escape sequences.

GAP: Final = "  "
MIN_FLEXIBLE_WIDTH: Final = 24


def width(text: str) -> int:
    """Return how many terminal columns `text` occupies."""
    return len(text) if text.isascii() else sum(map(_char_width, text))


def _char_width(char: str) -> int:
    if unicodedata.category(char) in {"Mn", "Me", "Cf"}:
        return 0
    return 2 if unicodedata.east_asian_width(char) in "WF" else 1


def clipped(text: str, most: int) -> str:
    """Return `text`, shortened with an ellipsis if it is wider than `most` columns."""
    if width(text) <= most:
        return text
    used = 0
    for index, char in enumerate(text):
        used += _char_width(char)
        if used >= most:
            return f"{text[:index]}…"
    return text


def table(head: Sequence[str], rows: Iterable[Sequence[Any]], *, columns: int | None = None) -> list[str]:
    """
    Return the lines of a table. Columns without any value are left out.

    A heading that starts with ">" aligns its column to the right. One that starts with "~" marks a column that may be
    shortened to fit the table into `columns`.
    """
    body = [["" if cell is None else escaped(str(cell)) for cell in row] for row in rows]
    kept = [index for index in range(len(head)) if any(row[index] for row in body)]
    cells = [[name.lstrip(">~").upper() for name in head], *body]
    widths = {index: max(width(row[index]) for row in cells) for index in kept}
    flexible = [index for index in kept if head[index].startswith("~")]
    if columns is not None and flexible:
        for _ in range(sum(widths.values()) + len(GAP) * (len(kept) - 1) - columns):
            widest = max(flexible, key=widths.__getitem__)
            if widths[widest] <= MIN_FLEXIBLE_WIDTH:
                break
            widths[widest] -= 1
    return [
        GAP.join(_padded(row[index], widths[index], right=head[index].startswith(">")) for index in kept).rstrip()
        for row in cells
    ]


def _padded(text: str, size: int, *, right: bool) -> str:
    text = clipped(text, size)
    padding = " " * (size - width(text))
    return padding + text if right else text + padding


def relative(at: datetime | None, now: datetime) -> str:
    """Return "5 min 2 s ago" or "in 5 min 2 s"."""
    if at is None:
        return ""
    seconds = (aware(at) - aware(now)).total_seconds()
    return f"in {age(seconds)}" if seconds > 0 else f"{age(-seconds)} ago"


def duration(seconds: float | None) -> str:
    """Return a duration in its two largest units."""
    return "" if seconds is None else age(seconds)


def error_line(exception: str | None, message: str = "") -> str:
    """Return "ValueError: bad date", given the dotted path of the exception's class."""
    return ": ".join(filter(None, [(exception or "").rpartition(".")[2], message]))


# --- Report the progress of a change to many jobs, and how far it got if it is cut short --------------------


@contextmanager
def reporting_progress(
    terminal: Terminal, total: Count, what: str = "jobs", *, if_stopped: Callable[[], str] | None = None
) -> Iterator[Callable[[int], None]]:
    """Yield a function to call with the number of jobs in each committed batch. `if_stopped` replaces the last note."""
    done = 0

    def advance(number: int) -> None:
        nonlocal done
        done += number
        terminal.progress(f"Processed {done:,} of {total} {what}.")

    try:
        yield advance
    except BaseException:
        # "At least", because the batch that was cut short may have committed.
        note = f"Stopped after at least {done:,} of {total} {what}. Their changes are kept."
        terminal.note(if_stopped() if if_stopped else note)
        raise
