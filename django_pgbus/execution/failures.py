"""
Describe a failure so that it can always be stored and logged: masked, bounded, and in the database's encoding.

`deciding.py` decides what follows the failure.
"""

from __future__ import annotations

import traceback
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import cache, lru_cache, partial
from types import FrameType, FunctionType, TracebackType
from typing import Any, Final, TypeVar

from django_pgbus.postgres.values import storable
from django_pgbus.tasks.masking import Masked

T = TypeVar("T")
Scrub = Callable[[str], str]

MAX_TRACEBACK_BYTES: Final = 16 * 1024
MAX_PATH_BYTES: Final = 500
# Size limits for each exception message in a traceback. They are tried in order until the traceback is small enough.
MESSAGE_BYTES: Final = (8000, 2000, 300)


@dataclass(frozen=True, slots=True)
class FailureDescription:
    """
    A failure in the form in which it is stored and logged.

    path, traceback: the exception's class path and its traceback, both valid in the database's encoding.
    exc_info: the exception to give to loggers and error trackers. It is a masked copy if the job has secrets.
    """

    path: str
    traceback: str
    exc_info: BaseException = field(repr=False, compare=False)


def describe(error: BaseException, *skipped: str, scrub: Scrub | None = None) -> FailureDescription:
    """
    Describe a failure, omitting its leading frames in the `skipped` modules.

    `scrub` masks the job's secrets; pass None if it declares none. Each message is passed to `scrub` in full, before it is
    escaped or shortened. This function raises only if `scrub` does.
    """
    if scrub is None:
        text = storable(_formatted(error, skipped))
        if len(text.encode()) <= MAX_TRACEBACK_BYTES:
            return FailureDescription(path_of(error), text, error)
    mask: Scrub = str if scrub is None else cache(scrub)
    for limit in MESSAGE_BYTES:
        copy = rewritten_copy(error, partial(_message, mask, limit), skipped)
        # Mask the whole traceback too, because its source lines may contain a secret.
        text = storable(mask(_formatted(copy, ())))
        if len(text.encode()) <= MAX_TRACEBACK_BYTES:
            break
    # Keep more of the end, which has the innermost frames and the last message.
    text = _shortened(text, MAX_TRACEBACK_BYTES, head=MAX_TRACEBACK_BYTES // 4)
    return FailureDescription(path_of(error), text, error if scrub is None else copy)


def explain_exit(error: BaseException) -> None:
    """Add advice to a SystemExit that fails an attempt. It usually comes from a management command."""
    note = "sys.exit() fails a job, even with code 0. To run a management command, use django_pgbus.run_command()."
    if isinstance(error, SystemExit) and note not in _notes_of(error):
        error.add_note(note)


def path_of(error: BaseException) -> str:
    """Return the dotted path of the exception's class."""
    kind = type(error)
    return _shortened(storable(f"{kind.__module__}.{kind.__qualname__}"), MAX_PATH_BYTES, head=MAX_PATH_BYTES // 2)


def while_handling(error: BaseException, call: Callable[[], T]) -> T:
    """Run `call` as if inside an `except` block for `error`, so that sys.exc_info() returns `error`."""
    frames, context = error.__traceback__, error.__context__
    try:
        raise error
    except BaseException:
        # Undo two effects of raising: the added frame, and the link to the exception that was being handled,
        # which may be the unmasked original.
        BaseException.with_traceback(error, frames)
        BaseException.__setattr__(error, "__context__", context)
        return call()


def _formatted(error: BaseException, skipped: tuple[str, ...]) -> str:
    try:
        return "".join(traceback.format_exception(type(error), error, own_frames(error, skipped)))
    except BaseException as second_error:
        # Formatting calls the exception's own methods, such as __str__(), which may raise.
        return f"{type(error).__name__} (its description failed with {type(second_error).__name__})"


def _message(mask: Scrub, limit: int, text: str) -> str:
    return _shortened(storable(mask(text)), limit, head=limit * 3 // 4)


def _shortened(text: str, limit: int, *, head: int) -> str:
    """Return at most `limit` bytes of `text`: its first `head` bytes, a marker and its end."""
    raw = text.encode()
    if len(raw) <= limit:
        return text
    marker = f" ... (cut from {len(raw):,} bytes) ... "
    tail = limit - head - len(marker)
    return raw[:head].decode(errors="ignore") + marker + raw[-tail:].decode(errors="ignore")


# --- Copy an exception with its messages rewritten, for logs and error trackers -----------------------------
# The copy has the class name, frames, causes and notes of the original. Its frames have no local variables, which error
# trackers would send.

MAX_EXCEPTIONS: Final = 30  # the most exceptions that are copied from one chain or group
MAX_MEMBERS: Final = 15  # the most sub-exceptions copied per exception group; Python prints no more than this
MAX_NOTES: Final = 20


def rewritten_copy(error: BaseException, rewrite: Callable[[str], str], skipped: tuple[str, ...] = ()) -> Exception:
    """Return a copy of `error` whose messages went through `rewrite`. Leading frames in `skipped` modules are omitted."""
    seen: set[int] = set()

    def is_wanted(other: BaseException | None) -> bool:
        return other is not None and id(other) not in seen and len(seen) < MAX_EXCEPTIONS

    def copy(original: Any, frames: TracebackType | None) -> Exception:
        seen.add(id(original))
        kind, message = type(original), rewrite(_text_of(original))
        group = original.exceptions[:MAX_MEMBERS] if isinstance(original, BaseExceptionGroup) else ()
        members = [copy(member, member.__traceback__) for member in group if is_wanted(member)]
        named = _class_named(str(kind.__module__), kind.__qualname__, is_group=bool(members))
        copied: Exception = named(message, members) if members else named(message)
        for note in _notes_of(original):
            copied.add_note(rewrite(_text_of(note)))
        if is_wanted(cause := original.__cause__):
            copied.__cause__ = copy(cause, cause.__traceback__)
        elif not original.__suppress_context__ and is_wanted(context := original.__context__):
            copied.__context__ = copy(context, context.__traceback__)
        return copied.with_traceback(_without_variables(frames))

    return copy(error, own_frames(error, skipped))


def own_frames(error: BaseException, skipped: tuple[str, ...]) -> TracebackType | None:
    """Return the traceback without its leading frames in the `skipped` modules."""
    frames = error.__traceback__
    while frames is not None and frames.tb_frame.f_globals.get("__name__") in skipped:
        frames = frames.tb_next
    return frames


def _notes_of(error: BaseException) -> list[object]:
    try:
        return list(error.__notes__[:MAX_NOTES]) if isinstance(error.__notes__, (list, tuple)) else []
    except BaseException:  # It has no notes, and its __getattr__() may raise anything.
        return []


def _text_of(value: object) -> str:
    try:
        return str(value)
    except BaseException as error:
        return f"<str() failed with {type(error).__name__}>"


@lru_cache(maxsize=256)
def _class_named(module: str, qualname: str, *, is_group: bool) -> type:
    body = {"__module__": module, "__qualname__": qualname, "__str__": lambda self: self.args[0]}
    return type(qualname.rpartition(".")[2], (ExceptionGroup, Masked) if is_group else (Masked,), body)


def _without_variables(frames: TracebackType | None) -> TracebackType | None:
    copied = None
    for frame, line in reversed(list(traceback.walk_tb(frames))):
        copied = TracebackType(copied, _empty_frame(frame, line or 0), 0, line or 0)
    return copied


def _empty_frame(like: FrameType, line: int) -> FrameType:
    """
    Return a frame with the file and function name of `like`, but without local variables or a caller.

    Frames cannot be created directly, so this takes the frame of a generator that has not started. Its first
    instruction is at `line`, because Django's error reports and Python look up the position of a frame's instruction.
    """
    original = like.f_code
    code = _template.__code__.replace(co_filename=original.co_filename, co_name=original.co_name, co_firstlineno=line)
    frame: FrameType = FunctionType(code, {"__name__": like.f_globals.get("__name__")})().gi_frame
    return frame


def _template() -> Iterator[None]:
    yield
