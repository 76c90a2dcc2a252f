"""Run a management command inside a job, and log its output."""

from __future__ import annotations

import codecs
import io
import logging
import re
from contextvars import ContextVar
from typing import Any, Final

from django.core.management import BaseCommand, CommandError, call_command

from django_pgbus.runtime.execution import threads
from django_pgbus.runtime.execution.runnable import without_secrets
from django_pgbus.runtime.log.isolation import isolate
from django_pgbus.utils.locking import InterruptSafeLock
from django_pgbus.utils.reprs import for_log

MAX_LINE_LENGTH: Final = 20_000  # `dumpdata` writes a whole database as one line.

# A command may add a log handler that writes to its own output, which would otherwise log each line for ever.
_is_logging: ContextVar[bool] = ContextVar("pgbus_is_logging_output", default=False)


def run_command(command: str | BaseCommand, /, *args: Any, **options: Any) -> Any:
    """
    Run a management command inside a sync task. The arguments and the result are those of Django's `call_command()`.

    The logger `django_pgbus.commands` gets each line of the command's `self.stdout` at INFO, and of `self.stderr` at
    WARNING, so the lines appear in the job's log. A line is cut at 20,000 characters, and its control characters are
    escaped. The output of `print()` and of other programs goes to the worker's own output.

    If the command exits with code 0, this returns None. Any other exit code raises CommandError.
    """
    stdout = _LoggedOutput(logging.INFO, descriptor=1)
    stderr = _LoggedOutput(logging.WARNING, descriptor=2)
    defaults = {"stdout": stdout, "stderr": stderr, "no_color": not options.get("force_color")}
    try:
        return call_command(command, *args, **(defaults | options))
    except CommandError as error:
        if error.returncode != 0:
            raise
    except SystemExit as error:
        if error.code not in (0, None):
            raise _exit_error(command, error.code) from error
    finally:
        stdout.write("\n")  # Log an unfinished last line.
        stderr.write("\n")
    return None


def _exit_error(command: str | BaseCommand, code: object) -> CommandError:
    name = command if isinstance(command, str) else type(command).__module__.rpartition(".")[2]
    if isinstance(code, int):
        return CommandError(f"The command {name} exited with code {code}.", returncode=code)
    # Python treats any other argument of sys.exit() as a message, and exits with code 1.
    return CommandError(f"The command {name} exited with code 1: {code}", returncode=1)


class _LoggedOutput(io.TextIOBase):
    """A text stream that logs each completed line that is not blank."""

    encoding = "utf-8"

    def __init__(self, level: int, descriptor: int) -> None:
        self.buffer = _DecodedOutput(self)
        self._descriptor = descriptor
        self._level = level
        self._logger = logging.getLogger("django_pgbus.commands")
        isolate(self._logger)  # An error in a log handler must not fail the command.
        self._job = threads.running_task_or_handler()
        self._unfinished = ""
        self._lock = InterruptSafeLock()  # A command may write from its threads or from a signal handler.

    def fileno(self) -> int:
        """Return the process's own descriptor, for a command that passes its output to `subprocess`."""
        return self._descriptor

    def writable(self) -> bool:
        return True

    def write(self, text: str) -> int:
        if _is_logging.get():
            return len(text)
        # Mask before splitting, because a secret may span several lines.
        lines = re.split(r"[\r\n]", without_secrets(self._job, text) if self._job else text)
        with self._lock:
            lines[0] = self._unfinished + lines[0]
            self._unfinished = lines.pop()[:MAX_LINE_LENGTH]
        token = _is_logging.set(True)
        try:
            for line in filter(str.strip, lines):
                self._logger.log(self._level, "%s", for_log(line[:MAX_LINE_LENGTH]))
        finally:
            _is_logging.reset(token)
        return len(text)


class _DecodedOutput(io.BufferedIOBase):
    """The `buffer` of a text stream, for a command that writes bytes."""

    def __init__(self, text: _LoggedOutput) -> None:
        self._text = text
        self._decoder = codecs.getincrementaldecoder(text.encoding)("backslashreplace")

    def fileno(self) -> int:
        return self._text.fileno()

    def writable(self) -> bool:
        return True

    def write(self, data: Any) -> int:
        self._text.write(self._decoder.decode(bytes(data)))
        return len(data)
