"""Show progress as a bar on a terminal, or as occasional lines when the output is redirected."""

from __future__ import annotations

import time

from django.core.management.base import OutputWrapper

WIDTH = 40
STEP_PERCENT = 10  # Without a terminal, print one line each time progress grows by this much.


class Progress:
    """A progress bar that can print messages without breaking up the bar."""

    def __init__(self, out: OutputWrapper) -> None:
        self.out = out
        self.is_terminal = out.isatty()
        self.began = time.monotonic()
        self._shown = -STEP_PERCENT
        self._bar = ""

    def show(self, share: float, text: str = "") -> None:
        """Draw the bar for `share`, a fraction between 0 and 1."""
        percent = int(share * 100)
        filled = int(share * WIDTH)
        marks = "#" * filled + "." * (WIDTH - filled)
        bar = f"  [{marks}] {percent:3d} %  {time.monotonic() - self.began:5.1f} s  {text}"
        if self.is_terminal:
            self._write(f"\r{bar:<{len(self._bar)}}")
            self._bar = bar
        elif percent >= self._shown + STEP_PERCENT or (percent == 100 and self._shown < 100):
            self._shown = percent
            self._write(f"{bar.rstrip()}\n")

    def print_line(self, line: str) -> None:
        """Print a line above the bar."""
        self._write(f"\r{line:<{len(self._bar)}}\n{self._bar}" if self._bar else f"{line}\n")

    def end(self) -> None:
        """Finish the bar's line, so that later output appears below it."""
        if self._bar:
            self._write("\n")
            self._bar = ""

    def _write(self, text: str) -> None:
        self.out.write(text, ending="")
        self.out.flush()
