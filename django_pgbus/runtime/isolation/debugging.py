"""Tell a developer how to get the debugger, which cannot open in a worker process that has given up its terminal."""

from __future__ import annotations

import inspect
import os
import sys
from typing import Any, Final

# The values of PYTHONBREAKPOINT that need a terminal. Any other value, such as a remote debugger, is left alone.
TERMINAL_DEBUGGERS: Final = frozenset({"", "pdb.set_trace", "ipdb.set_trace", "pudb.set_trace"})


def explain_breakpoints() -> None:
    """Make `breakpoint()` print a hint and continue. The debugger would read end-of-file and fail the job."""
    has_default_hook = sys.breakpointhook is sys.__breakpointhook__  # An IDE may have set its own.
    if has_default_hook and os.environ.get("PYTHONBREAKPOINT", "") in TERMINAL_DEBUGGERS:
        sys.breakpointhook = _on_breakpoint


def _on_breakpoint(*args: Any, **kwargs: Any) -> None:
    caller = inspect.stack(0)[1]
    sys.stderr.write(
        f"Skipped breakpoint() at {caller.filename}:{caller.lineno}, because this worker process has no terminal. "
        "To open the debugger, run `manage.py runworker --reload`.\n"
    )
