"""
Copy an exception with its messages rewritten, for logs and error trackers.

The copy has the class name, frames, causes and notes of the original. Its frames have no local variables, which error
trackers would send.
"""

from __future__ import annotations

import traceback
from collections.abc import Callable, Iterator
from functools import lru_cache
from types import FrameType, FunctionType, TracebackType
from typing import Any, Final

from django_pgbus.tasks.masking import Masked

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
