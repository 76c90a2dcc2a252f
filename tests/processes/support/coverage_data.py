"""
Keep the coverage data of the workers that are still running when their test ends.

coverage.py writes a process's data when the process exits, and cannot do so after SIGKILL. Under `dev.py coverage`, the
harness therefore sends EXIT_SIGNAL first. In any other run, this module does nothing.
"""

from __future__ import annotations

import os
import signal

# coverage.py passes its settings to subprocesses in this variable.
IS_MEASURED = "COVERAGE_PROCESS_CONFIG" in os.environ
EXIT_SIGNAL = signal.SIGPROF  # Neither the package nor a test uses it.
EXIT_SECONDS = 3  # A process that its test has suspended or blocked never handles the signal.


def handle_exit_signal() -> None:
    """Make this process and its forks exit at EXIT_SIGNAL. coverage.py has patched os._exit() to write the data."""
    if IS_MEASURED:
        signal.signal(EXIT_SIGNAL, lambda *_: os._exit(1))
