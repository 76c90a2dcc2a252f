"""Write results to stdout, and notes, progress and questions to stderr."""

from __future__ import annotations

import json
import shutil
import sys
import time
from collections.abc import Callable, Iterable, Sequence
from datetime import UTC, datetime
from typing import Any, Final
from uuid import UUID

from django.core.management.base import CommandError, OutputWrapper

from django_pgbus.management.cli import text
from django_pgbus.management.cli.base import Document, UsageError
from django_pgbus.queues.stats import Count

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
        self._write(self._stdout, f"{text.escaped(line)}\n")

    def block(self, lines: str) -> None:
        """Print text that has several lines. They are indented, so they cannot pass for the command's own output."""
        for line in lines.rstrip("\n").split("\n"):
            self.line(f"  {line}".rstrip(" "))

    def table(self, head: Sequence[str], rows: Iterable[Sequence[Any]]) -> None:
        """Print a table. Long cells are shortened only on a terminal, so that a pipe gets them whole."""
        columns = shutil.get_terminal_size().columns if self._stdout.isatty() else None
        for line in text.table(head, rows, columns=columns):
            self.line(line)

    def clear(self) -> None:
        """Clear the screen, or print an empty line if stdout is not a terminal."""
        if not self.as_json:
            self._write(self._stdout, CLEAR_SCREEN if self._stdout.isatty() else "\n")

    def note(self, line: str) -> None:
        """Print a line that is not part of the result."""
        self._stdout.flush()
        self._write(self._stderr, f"{text.escaped(line)}\n")

    def progress(self, line: str) -> None:
        """Show how far a long operation is: in place on a terminal, otherwise as a line every few seconds."""
        if self._quiet:
            return
        if self._stderr.isatty():
            self._write(self._stderr, text.escaped(line))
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
        self._write(self._stderr, f"{text.escaped(question)} [y/N] ")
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
            return text.aware(value).astimezone(UTC).isoformat()
        case Count():
            return {"number": value.number, "more": value.more}
        case UUID():
            return str(value)
    raise TypeError(f"Cannot write a {type(value).__name__} as JSON.")
