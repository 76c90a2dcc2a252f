"""
Make `runserver` watch the files of failed imports, so that it restarts when they are corrected.

Django's autoreloader watches `sys.modules`, which lacks these modules, and it never sees an error that pgbus catches.
It starts in another thread than the system checks, so an import may fail before or after that.
"""

from __future__ import annotations

import traceback
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from django.utils.autoreload import BaseReloader

from django_pgbus.utils.locking import InterruptSafeLock

_lock: Final = InterruptSafeLock()
_files: Final[set[str]] = set()
_reloaders: Final[list[BaseReloader]] = []


def watch(error: BaseException) -> None:
    """Watch every file that may have caused this error of an import."""
    files = set(_files_of(error))
    with _lock:
        _files.update(files)
        _update_reloaders()


def add_reloader(reloader: BaseReloader) -> None:
    """Give this autoreloader the files of earlier and later failures."""
    with _lock:
        _reloaders.append(reloader)
        _update_reloaders()


def _update_reloaders() -> None:
    for reloader in _reloaders:
        # Replace the set, because the autoreloader's thread may be iterating over it.
        reloader.extra_files = reloader.extra_files | {Path(file).resolve() for file in _files}


def _files_of(error: BaseException | None) -> Iterator[str]:
    """Yield the files in the tracebacks of an error and of its causes."""
    seen_ids = set()  # The causes may form a cycle.
    while error is not None and id(error) not in seen_ids:
        seen_ids.add(id(error))
        names = [entry.filename for entry in traceback.extract_tb(error.__traceback__)]
        if isinstance(error, SyntaxError) and error.filename:  # That file never ran, so the traceback lacks it.
            names.append(str(error.filename))
        yield from (name for name in names if not name.startswith("<"))  # "<frozen importlib...>" is not a file.
        error = error.__cause__ or error.__context__
