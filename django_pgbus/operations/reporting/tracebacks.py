"""Find the exception's message in a stored traceback."""

from typing import Final

MAX_MESSAGE_CHARACTERS: Final = 300


def message_in(traceback: str, exception: str) -> str:
    """Return the first line of the exception's message, or the last line of a text that does not name the exception."""
    message = _message(_lines_with_text(traceback), class_name=exception.rpartition(".")[2])
    if len(message) > MAX_MESSAGE_CHARACTERS:
        return f"{message[:MAX_MESSAGE_CHARACTERS]}…"
    return message


def _lines_with_text(traceback: str) -> list[str]:
    # The lines of an exception group start with "|".
    lines = (line.strip().removeprefix("| ") for line in traceback.splitlines())
    return [line for line in lines if line]


def _message(lines: list[str], class_name: str) -> str:
    """Return the message from the last line that looks like "shop.errors.Declined: the message"."""
    for line in reversed(lines):
        class_path, _, message = line.partition(":")
        if class_name and class_path.rpartition(".")[2] == class_name and " " not in class_path:
            return message.strip()
    return lines[-1] if lines else ""
