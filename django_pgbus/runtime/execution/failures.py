"""
Describe a failure so that it can always be stored and logged: masked, bounded, and in the database's encoding.

An exception's message may quote a sensitive argument, and an error tracker also reads the local variables of its frames.
For a job with secrets, loggers and trackers therefore get a masked copy of the exception, whose frames have no variables.
The same goes for an exception that quotes a credential from elsewhere, such as the API key in a URL.

An exception is the project's code: its `__str__()` or `__getattr__()` may raise anything.
"""

from __future__ import annotations

import traceback
from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache, lru_cache, partial
from types import FrameType, FunctionType, TracebackType
from typing import Any, Final, TypeVar

from django_pgbus.storage.postgres.values import storable
from django_pgbus.tasks.masking import Masked, sensitive_items
from django_pgbus.tasks.quoted_credentials import MIN_KEY_LENGTH, quoted_in, without_quoted, without_secret_settings
from django_pgbus.tasks.scrubbing import Scrubber, masked_excerpt

T = TypeVar("T")
Scrub = Callable[[str], str]  # returns a text with a job's secrets masked

# The longest traceback, and the longest path of an exception's class, that are stored with a job.
MAX_TRACEBACK_BYTES: Final = 16 * 1024
MAX_PATH_BYTES: Final = 500
# These are tried in order on each exception message, until the traceback is small enough.
MESSAGE_BYTE_LIMITS: Final = (8000, 2000, 300)
# With a longer message, loggers and error trackers get a shortened copy, which lacks the class and the local variables.
MAX_LOGGED_CHARACTERS: Final = 1_000_000


@dataclass(frozen=True, slots=True)
class FailureDescription:
    """
    A failure in the form in which it is stored and logged.

    path, traceback: the exception's class path and its traceback, both valid in the database's encoding.
    exc_info: the exception to give to loggers and error trackers. It is a masked and shortened copy if the job has
        secrets, or if a message quotes a credential or is huge.
    """

    path: str
    traceback: str
    exc_info: BaseException = field(repr=False, compare=False)


def describe(
    error: BaseException, *skipped_modules: str, scrub: Scrub | None = None, readable: Collection[str] = ()
) -> FailureDescription:
    """
    Describe a failure, omitting its leading frames in `skipped_modules`.

    `scrub` masks the job's secrets; pass None if it declares none. `readable` has the names that only look like those of
    credentials. This function raises only if `scrub` does.
    """
    if _quotes_credentials(error, readable):
        scrub = partial(_scrub_both, scrub or str, credential_scrubber(error, readable))

    # Usually there is nothing to mask and the traceback is short enough, so no copy is needed.
    can_use_original = scrub is None and not _has_huge_message(error)
    if can_use_original:
        text = storable(_formatted(error, skipped_modules))
        if len(text.encode()) <= MAX_TRACEBACK_BYTES:
            return FailureDescription(path_of(error), text, error)

    # `str` leaves a text as it is. The cache saves masking the same messages again in each round of the loop.
    mask: Scrub = str if scrub is None else cache(scrub)

    # Shorten the messages more and more until the traceback fits, so that one huge message does not displace the frames.
    for message_bytes in MESSAGE_BYTE_LIMITS:
        copied_error = rewritten_copy(error, partial(_storable_message, mask, message_bytes), skipped_modules)
        # Mask the whole traceback too, because its source lines may contain a secret.
        text = storable(masked_excerpt(_formatted(copied_error, skipped_modules=()), mask))
        if len(text.encode()) <= MAX_TRACEBACK_BYTES:
            break

    # Keep more of the end, which has the innermost frames and the last message.
    text = _shortened(text, MAX_TRACEBACK_BYTES, start_bytes=MAX_TRACEBACK_BYTES // 4)

    return FailureDescription(path_of(error), text, error if can_use_original else copied_error)


def explain_exit(error: BaseException) -> None:
    """Add advice to a SystemExit that fails an attempt. It usually comes from a management command."""
    note = "sys.exit() fails a job, even with code 0. To run a management command, use django_pgbus.run_command()."
    # The same exception may be handled twice, and must get the note only once.
    if isinstance(error, SystemExit) and note not in _notes_of(error):
        error.add_note(note)


def path_of(error: BaseException) -> str:
    """Return the dotted path of the exception's class, in a form that the database can store."""
    error_class = type(error)
    path = storable(f"{error_class.__module__}.{error_class.__qualname__}")
    return _shortened(path, MAX_PATH_BYTES, start_bytes=MAX_PATH_BYTES // 2)


def while_handling(error: BaseException, function: Callable[[], T]) -> T:
    """
    Call `function` as if inside an `except` block for `error`, and return its result.

    sys.exc_info() then returns `error`, and any exception that `function` raises has `error` as its context. Callers pass
    the masked copy of a failure, so that neither a logger nor a second error reveals the original.
    """
    frames = error.__traceback__
    context = error.__context__
    try:
        raise error
    except BaseException:
        # Undo two effects of raising: the added frame, and the link to the exception that was being handled, which may be
        # the unmasked original. Use the methods of the base class, because the exception's class may override them.
        BaseException.with_traceback(error, frames)
        BaseException.__setattr__(error, "__context__", context)
        return function()


def _formatted(error: BaseException, skipped_modules: tuple[str, ...]) -> str:
    """Return the traceback as Python prints it. This never raises."""
    try:
        return "".join(traceback.format_exception(type(error), error, _trimmed_traceback(error, skipped_modules)))
    except BaseException as second_error:
        # Formatting calls the exception's own methods, such as __str__(), which may raise.
        return f"{type(error).__name__} (its description failed with {type(second_error).__name__})"


def _has_huge_message(error: BaseException) -> bool:
    """Return whether a message or note of the error, or of a linked one, could use up the memory when it is formatted."""
    return any(len(message) > MAX_LOGGED_CHARACTERS for message in _messages_of(error))


def _messages_of(error: BaseException) -> Iterator[str]:
    for linked in _linked_errors(error):
        yield from map(_text_of, (linked, *_notes_of(linked)))


def _linked_errors(error: BaseException) -> list[BaseException]:
    """Return the error with the causes and sub-exceptions that Python or an error tracker would show."""
    found = [error]
    found_ids = {id(error)}
    for current in found:  # The list grows meanwhile.
        with suppress(Exception):  # The exception's class may override these attributes.
            members = current.exceptions if isinstance(current, BaseExceptionGroup) else ()
            context = None if current.__suppress_context__ else current.__context__
            for linked in (current.__cause__, context, *members):
                if linked is not None and id(linked) not in found_ids:
                    found_ids.add(id(linked))
                    found.append(linked)
    return found


def _storable_message(mask: Scrub, max_bytes: int, message: str) -> str:
    # Mask before escaping and shortening, after which a secret would not be recognized.
    text = storable(masked_excerpt(message, mask))
    return _shortened(text, max_bytes, start_bytes=max_bytes * 3 // 4)


def _shortened(text: str, max_bytes: int, *, start_bytes: int) -> str:
    """Return at most `max_bytes` of `text`: its first `start_bytes`, a marker, and as much of its end as fits."""
    encoded = text.encode()
    if len(encoded) <= max_bytes:
        return text

    marker = f" ... (cut to {max_bytes:,} bytes) ... "
    end_bytes = max_bytes - start_bytes - len(marker)

    # A cut may split a character of several bytes, whose remains are dropped.
    start = encoded[:start_bytes].decode(errors="ignore")
    end = encoded[-end_bytes:].decode(errors="ignore")
    return start + marker + end


# --- Mask the credentials that an error quotes or carries ---------------------------------------------------

MAX_SEARCHED_ITEMS: Final = 1000


def without_credentials(error: BaseException, readable: Collection[str] = ()) -> BaseException:
    """Return `error` or, if it quotes a credential, a masked copy."""
    if not _quotes_credentials(error, readable):
        return error
    return describe(error, readable=readable).exc_info


def credential_scrubber(error: BaseException, readable: Collection[str] = ()) -> Scrub:
    """Return a function that masks the error's credentials in a text about it."""
    # A short value or a sentence is masked only behind its name, because the rest of the text may have it by chance.
    quoted = [value for part in _searched_parts(error) for value in quoted_in(part, readable)]
    long_values = [value for value in quoted if len(value) >= MIN_KEY_LENGTH and " " not in value]
    scrub = Scrubber([*long_values, *_carried_credentials(error, readable)])
    # The settings come first, because a quoted value may be only the start of one, as far as an "&".
    return lambda text: without_quoted(scrub(without_secret_settings(text)), readable)


def _quotes_credentials(error: BaseException, readable: Collection[str]) -> bool:
    scrub_known = partial(_scrub_both, without_secret_settings, Scrubber(_carried_credentials(error, readable)))
    return any(quoted_in(part, readable) or scrub_known(part) != part for part in _searched_parts(error))


def _carried_credentials(error: BaseException, readable: Collection[str]) -> list[str]:
    found: list[str] = []
    for linked in _linked_errors(error):
        with suppress(Exception):  # Reading the attributes runs the exception's own code.
            # An error may wrap one that was never raised, as Celery's Retry does.
            wrapped = [value for value in (*linked.args, *vars(linked).values()) if isinstance(value, BaseException)]
            attributes = sensitive_items(list(map(_small_attributes, (linked, *wrapped))), readable=readable)
            # Only strings count, since a ValidationError has its messages in a list under a name such as "password".
            found += [value for _, value in attributes if type(value) is str]
    # A short word is no secret, such as the "true" of the header Access-Control-Allow-Credentials.
    return [value for value in found if len(value) >= MIN_KEY_LENGTH or not value.isalpha()]


def _small_attributes(error: BaseException) -> dict[str, Any]:
    """Leave out the collections that hold the job's data, such as all rows of an import."""
    return {
        name: value
        for name, value in vars(error).items()
        if not isinstance(value, list | tuple | dict) or len(value) <= MAX_SEARCHED_ITEMS
    }


def _searched_parts(error: BaseException) -> Iterator[str]:
    """Yield the error's messages. Of a huge one, only the two ends are ever shown."""
    for message in _messages_of(error):
        if len(message) <= MAX_LOGGED_CHARACTERS:
            yield message
        else:
            yield from (message[:MAX_TRACEBACK_BYTES], message[-MAX_TRACEBACK_BYTES:])


def _scrub_both(first: Scrub, second: Scrub, text: str) -> str:
    return second(first(text))


# --- Copy an exception with its messages rewritten, for logs and error trackers -----------------------------

MAX_COPIED_EXCEPTIONS: Final = 30
MAX_MEMBERS_PER_GROUP: Final = 15  # Python prints no more than this.
MAX_NOTES_PER_EXCEPTION: Final = 20


def rewritten_copy(
    error: BaseException, rewrite: Callable[[str], str], skipped_modules: tuple[str, ...] = ()
) -> Exception:
    """
    Return a copy of `error`, and of its causes and sub-exceptions, whose messages and notes went through `rewrite`.

    The copy's frames have no local variables, and its leading frames in `skipped_modules` are omitted.
    """
    copied_ids: set[int] = set()

    def should_copy(linked: BaseException | None) -> bool:
        """Causes can form a cycle, so each exception is copied only once."""
        return linked is not None and id(linked) not in copied_ids and len(copied_ids) < MAX_COPIED_EXCEPTIONS

    def copy(original: Any, frames: TracebackType | None) -> Exception:
        copied_ids.add(id(original))
        original_class = type(original)
        message = rewrite(_text_of(original))

        members = original.exceptions[:MAX_MEMBERS_PER_GROUP] if isinstance(original, BaseExceptionGroup) else ()
        copied_members = [copy(member, member.__traceback__) for member in members if should_copy(member)]

        # An exception group cannot be empty, so a group without copied members becomes a plain exception.
        is_group = bool(copied_members)
        copy_class = _class_named(str(original_class.__module__), original_class.__qualname__, is_group=is_group)
        copied: Masked = copy_class(message, copied_members) if is_group else copy_class(message)
        copied.original_class = original.original_class if issubclass(original_class, Masked) else original_class
        for note in _notes_of(original):
            copied.add_note(rewrite(_text_of(note)))

        # Follow the link that Python would print: the cause, or else the context, unless `raise ... from` hides that.
        cause = original.__cause__
        if should_copy(cause):
            copied.__cause__ = copy(cause, cause.__traceback__)
        elif not original.__suppress_context__:
            context = original.__context__
            if should_copy(context):
                copied.__context__ = copy(context, context.__traceback__)

        return copied.with_traceback(_without_variables(frames))

    return copy(error, _trimmed_traceback(error, skipped_modules))


def _trimmed_traceback(error: BaseException, skipped_modules: tuple[str, ...]) -> TracebackType | None:
    """Leave out the leading frames in `skipped_modules`, so that the traceback starts in the project's code."""
    frames = error.__traceback__
    while frames is not None and frames.tb_frame.f_globals.get("__name__") in skipped_modules:
        frames = frames.tb_next
    return frames


def _notes_of(error: BaseException) -> list[object]:
    try:
        return list(error.__notes__[:MAX_NOTES_PER_EXCEPTION]) if isinstance(error.__notes__, (list, tuple)) else []
    except BaseException:  # It has no notes, and its __getattr__() may raise anything.
        return []


def _text_of(value: object) -> str:
    try:
        return str(value)
    except BaseException as error:
        return f"<str() failed with {type(error).__name__}>"


@lru_cache(maxsize=256)
def _class_named(module: str, qualname: str, *, is_group: bool) -> type:
    """
    Return a class for masked copies that has the module and name of the original class, so that it prints the same.

    The original class will not do, because its constructor may need other arguments than a message.
    """
    name = storable(qualname.rpartition(".")[2])  # type() refuses NUL and lone surrogates.
    # By the base class `Masked`, other code recognizes an exception that is safe to log.
    bases = (ExceptionGroup, Masked) if is_group else (Masked,)
    # The message is the original's whole str(). A group's own `__str__()` would append "(2 sub-exceptions)" a second time.
    namespace = {"__module__": module, "__qualname__": qualname, "__str__": lambda self: self.args[0]}
    return type(name, bases, namespace)


def _without_variables(frames: TracebackType | None) -> TracebackType | None:
    """Return a traceback with the same files, functions and lines, whose frames have no local variables."""
    # Each entry of a traceback points to the next inner one, so build the copy from the innermost frame outwards.
    copied = None
    for frame, line_or_none in reversed(list(traceback.walk_tb(frames))):
        line = line_or_none or 0  # Some instructions belong to no line.
        copied = TracebackType(tb_next=copied, tb_frame=_empty_frame(frame, line), tb_lasti=0, tb_lineno=line)
    return copied


def _empty_frame(like: FrameType, line: int) -> FrameType:
    """
    Return a frame with the file and function name of `like`, but without local variables or a caller.

    Frames cannot be created directly, so this takes the frame of a generator that has not started. Its first
    instruction is at `line`, because Django's error reports and Python look up the position of a frame's instruction.
    """
    original = like.f_code
    code = _empty_generator.__code__.replace(
        co_filename=original.co_filename, co_name=original.co_name, co_firstlineno=line
    )
    module_globals = {"__name__": like.f_globals.get("__name__")}
    generator_function = FunctionType(code, module_globals)
    frame: FrameType = generator_function().gi_frame
    return frame


# Only this function's code is used, by `_empty_frame()`. It never runs.
def _empty_generator() -> Iterator[None]:
    yield
