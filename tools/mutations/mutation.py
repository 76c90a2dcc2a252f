"""Find a mutation's text in the package and replace it."""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path


class DoesNotApplyError(Exception):
    """The package does not contain the mutation's text exactly once."""


@dataclass(frozen=True)
class Mutation:
    """
    One deliberate defect, and the test files that must notice it.

    `old` is replaced by `new`. Where `old` alone is ambiguous, `after` is the text directly before it. Any run of
    whitespace matches any other, and no file or constant is named, so moving or renaming code needs no edit here.
    """

    name: str
    old: str
    new: str
    tests: tuple[str, ...]
    after: str = ""

    def locate(self, package: Path) -> tuple[Path, str]:
        """Return the file that contains the text, and its mutated source."""
        pattern = re.compile(rf"{_pattern(self.after)}\s*(?P<old>{_pattern(self.old)})")
        first_word = self.old.split()[0]
        matches = [
            (file, match)
            for file in sorted(package.rglob("*.py"))
            if first_word in (source := file.read_text(encoding="utf-8"))
            for match in pattern.finditer(source)
        ]
        if len(matches) != 1:
            raise DoesNotApplyError(f"expected one match of {self.old!r}, found {len(matches)}")
        file, match = matches[0]
        return file, match.string[: match.start("old")] + self.new + match.string[match.end("old") :]

    @contextmanager
    def applied(self, package: Path) -> Iterator[None]:
        """Apply the mutation to `package` for the duration of the block."""
        file, mutated = self.locate(package)
        original = file.read_text(encoding="utf-8")
        _write(file, mutated)
        try:
            yield
        finally:
            _write(file, original)


def _pattern(text: str) -> str:
    return r"\s+".join(map(re.escape, text.split()))


def _write(file: Path, source: str) -> None:
    file.write_text(source, encoding="utf-8")
    # Python would reuse the bytecode after an edit that keeps the size and falls in the same second.
    shutil.rmtree(file.parent / "__pycache__", ignore_errors=True)
