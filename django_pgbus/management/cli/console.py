"""
Write results to stdout, and notes, progress and questions to stderr.

Stored text is untrusted: it may contain escape sequences that a terminal would obey. So all text is escaped here.
"""

from __future__ import annotations

import json
import shutil
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import Any, Final
from uuid import UUID

from django.core.management.base import CommandError, OutputWrapper

from django_pgbus.management.cli import layout
from django_pgbus.management.cli.base import Document, UsageError
from django_pgbus.storage.queues.stats import Count
from django_pgbus.utils.reprs import escaped as escaped
from django_pgbus.utils.timezones import aware

CLEAR_SCREEN: Final = "\x1b[H\x1b[2J"
CLEAR_LINE: Final = "\r\x1b[K"
SECONDS_BETWEEN_PROGRESS_LINES: Final = 2.0


class Terminal:
    """The streams of one command. Every method escapes the text that it is given."""

    def __init__(self, stdout: OutputWrapper, stderr: OutputWrapper, *, as_json: bool, quiet: bool) -> None:
        self.as_json = as_json
        self._stdout = stdout
        self._stderr = stderr
        self._quiet = quiet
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

    def table(self, rows: Sequence[Mapping[str, Any]]) -> None:
        """
        Print a table. Each row maps the same headings to its cells.

        Long cells are shortened only on a terminal, so that a pipe gets them whole.
        """
        headings = list(rows[0]) if rows else []
        cells = [list(row.values()) for row in rows]
        screen_width = shutil.get_terminal_size().columns if self._stdout.isatty() else None
        for line in layout.table(headings, cells, screen_width=screen_width):
            self.line(line)

    def clear(self) -> None:
        """Clear the screen, or print an empty line if stdout is not a terminal."""
        if not self.as_json:
            self._write(self._stdout, CLEAR_SCREEN if self._stdout.isatty() else "\n")

    def note(self, line: str) -> None:
        """Print a line that is not part of the result."""
        self._stdout.flush()  # Keep the order if both streams go to the same place.
        self._write(self._stderr, f"{escaped(line)}\n")

    def progress(self, line: str) -> None:
        """Show how far a long operation is: in place on a terminal, otherwise as a line every few seconds."""
        if self._quiet:
            return
        if self._stderr.isatty():
            self._write(self._stderr, escaped(line))
            self._progress_shown = True
        elif time.monotonic() - self._progress_logged_at >= SECONDS_BETWEEN_PROGRESS_LINES:
            self._progress_logged_at = time.monotonic()
            self.note(line)

    def end_progress(self) -> None:
        """Erase the progress line, which has no newline, so that the next output or the shell's prompt starts clean."""
        if self._progress_shown:
            self._progress_shown = False
            self._write(self._stderr, CLEAR_LINE)

    @property
    def can_ask(self) -> bool:
        """Return whether a user could answer a question."""
        return sys.stdin is not None and sys.stdin.isatty()

    def confirm(self, question: str) -> None:
        """Ask a question, and raise CommandError unless the user agrees."""
        if not self.can_ask:
            raise UsageError(f"{question} There is no terminal to ask on. Pass --yes to confirm, or --dry-run.")
        self._write(self._stderr, f"{escaped(question)} [y/N] ")
        if sys.stdin.readline().strip().lower() not in {"y", "yes"}:
            raise CommandError("Not confirmed. Nothing was changed.")

    def _write(self, stream: OutputWrapper, output: str) -> None:
        self.end_progress()
        encoding = getattr(stream, "encoding", None) or "utf-8"
        encodable_output = output.encode(encoding, "backslashreplace").decode(encoding)
        # `style_func=str` keeps Django from colouring everything on stderr as an error.
        stream.write(encodable_output, style_func=str, ending="")
        if stream is self._stderr:
            stream.flush()


def _json_value(value: Any) -> Any:
    match value:
        case datetime():
            return aware(value).astimezone(UTC).isoformat()
        # `more` is true if counting stopped at a limit, so that `number` is only a lower bound.
        case Count():
            return {"number": value.number, "more": value.more}
        case UUID():
            return str(value)
    raise TypeError(f"Cannot write a {type(value).__name__} as JSON.")


@contextmanager
def reporting_progress(
    terminal: Terminal, total: Count, noun: str = "jobs", *, note_if_stopped: Callable[[], str] | None = None
) -> Iterator[Callable[[int], None]]:
    """
    Yield a function to call with the number of jobs in each committed batch.

    If the block is cut short, as by Ctrl-C, say how far it got. `note_if_stopped` returns a text to print instead.
    """
    done = 0

    def advance(number: int) -> None:
        nonlocal done
        done += number
        terminal.progress(f"Processed {done:,} of {total} {noun}.")

    try:
        yield advance
    except BaseException:
        # "At least", because the batch that was cut short may have committed.
        default_note = f"Stopped after at least {done:,} of {total} {noun}. Their changes are kept."
        terminal.note(note_if_stopped() if note_if_stopped else default_note)
        raise
