"""
Mask secrets in a string, such as a traceback, in linear time.

A secret is recognized in three forms: verbatim, escaped (repr, JSON, HTML, SQL) or encoded (URL, Base64, hexadecimal).
Fragments of a long secret are masked too, because exceptions often quote only the beginning of a value.
"""

from __future__ import annotations

import base64
import html
import json
import re
import string
from collections.abc import Callable, Iterable, Iterator
from datetime import date, time, timedelta
from functools import partial
from typing import Any, Final
from urllib.parse import quote, unquote, unquote_plus
from uuid import UUID

from django_pgbus.formats.typed_values import to_text

MASK: Final = "********"

MIN_SECRET_LENGTH: Final = 4  # Shorter secrets are not searched for, because they would match inside unrelated words.
_MIN_LINE_LENGTH: Final = 12  # Lines of a multi-line secret that are this long are also masked separately.
_PIECE_LENGTH: Final = 32  # Longer secrets are indexed in pieces of this length, which bounds the work per character.
_URL_LAYERS: Final = 2  # how many layers of URL encoding to undo; a URL inside a query string has two

_NEEDS_ESCAPING: Final = re.compile(r"""[^ -~]|["&'<>\\]""")
_URL_ENCODED: Final = re.compile(r"(?<!\S)[^\s%+]*+[%+]\S*")
_BASE64: Final = re.compile(r"[A-Za-z0-9+/_-]{6,}+={0,2}")
_HEX: Final = re.compile(r"[0-9A-Fa-f]{8,}")


class Scrubber:
    """A reusable function that masks every string and number found in `secrets`, which are decoded arguments."""

    def __init__(self, secrets: Iterable[Any]) -> None:
        self._pieces: dict[str, tuple[str, int]] = {}  # maps a piece to its secret and its offset in that secret
        self._lengths: dict[str, set[int]] = {}  # maps a prefix to the lengths of the pieces that start with it
        for secret in dict.fromkeys(strings_in(list(secrets))):
            for form in _forms(secret):
                if len(form) >= MIN_SECRET_LENGTH:
                    self._index(form)

    def __call__(self, text: str) -> str:
        """Return the text with every secret masked."""
        if not self._pieces:
            return text
        text = _URL_ENCODED.sub(self._mask_url, self._mask_verbatim(text))
        return self._mask_binary(text)

    def _index(self, form: str) -> None:
        last = max(0, len(form) - _PIECE_LENGTH)
        for offset in (*range(0, last, _PIECE_LENGTH), last):
            piece = form[offset : offset + _PIECE_LENGTH]
            self._pieces.setdefault(piece, (form, offset))
            self._lengths.setdefault(piece[:MIN_SECRET_LENGTH], set()).add(len(piece))

    def _spans(self, text: str) -> Iterator[tuple[int, int]]:
        """Yield (start, end) for each secret or fragment in `text`. The spans may overlap."""
        lengths, pieces = self._lengths, self._pieces
        resume = 0
        for at in (at for at in range(len(text)) if text[at : at + MIN_SECRET_LENGTH] in lengths):
            if at < resume:
                continue
            candidates = (text[at : at + length] for length in lengths[text[at : at + MIN_SECRET_LENGTH]])
            piece = max((candidate for candidate in candidates if candidate in pieces), key=len, default="")
            if not piece:
                continue
            form, offset = pieces[piece]
            start, end = at, at + len(piece)
            # A long secret is matched piece by piece. Extend the match into the neighbouring pieces while the text agrees.
            if len(form) > _PIECE_LENGTH:
                before = (
                    text[max(0, at - _PIECE_LENGTH) : at][::-1],
                    form[max(0, offset - _PIECE_LENGTH) : offset][::-1],
                )
                after = text[end : end + _PIECE_LENGTH], form[offset + _PIECE_LENGTH : offset + 2 * _PIECE_LENGTH]
                start, end = start - _common_length(*before), end + _common_length(*after)
            resume = end - _PIECE_LENGTH
            yield start, end

    def _contains(self, text: str) -> bool:
        return next(self._spans(text), None) is not None

    def _mask_verbatim(self, text: str) -> str:
        parts: list[str] = []
        done = 0
        for start, end in sorted(self._spans(text)):
            if start > done or not parts:
                parts += (text[done:start], MASK)
            done = max(done, end)
        return "".join(parts) + text[done:]

    def _mask_url(self, match: re.Match[str]) -> str:
        """Mask secrets in a URL-encoded word. The word is decoded, since libraries escape different characters."""
        for decode in (unquote, unquote_plus):
            word = match[0]
            for _ in range(_URL_LAYERS):
                if word == (word := decode(word)):
                    break
                if (masked := self._mask_binary(self._mask_verbatim(word))) != word:
                    rest = quote(masked, safe=string.punctuation, errors="backslashreplace")
                    return self._mask_remaining(rest)
        return match[0]

    def _mask_remaining(self, word: str) -> str:
        """Mask a whole word if, after the known matches are masked, it still holds a secret in another encoding."""
        once = unquote_plus(word)
        return MASK if any(map(self._contains, (once, unquote(unquote(word)), unquote_plus(once)))) else word

    def _mask_binary(self, text: str) -> str:
        def mask(match: re.Match[str]) -> str:
            decoded = b"\x00".join(_decodings(match[0])).decode("utf-8", "replace")
            return MASK if self._contains(decoded) else match[0]

        return _BASE64.sub(mask, text)


def strings_in(value: Any) -> Iterator[str]:
    """Yield the strings, numbers and typed values inside a value, as strings. Dict keys are not treated as secrets."""
    pending = [value]
    while pending:
        match item := pending.pop():
            case dict():
                pending += item.values()
            case list() | tuple() | set() | frozenset():
                pending += item
            case bytes():  # A parameter's default need not be JSON.
                yield from (item.decode("utf-8", "replace"), repr(item)[2:-1])
            case bool() | None:
                pass
            case UUID():
                yield from (str(item), item.hex)
            case date() | time() | timedelta():
                yield from (to_text(item)[0], str(item), repr(item))
            case _:
                yield item if isinstance(item, str) else str(item)


def _common_length(left: str, right: str) -> int:
    """Return how many leading characters two strings share."""
    if left == right:
        return len(left)
    return next((at for at, (a, b) in enumerate(zip(left, right, strict=False)) if a != b), min(len(left), len(right)))


def _forms(secret: str) -> set[str]:
    """Return the secret and its commonly escaped forms."""
    forms = {secret, secret.strip()}
    if _NEEDS_ESCAPING.search(repr(secret)[1:-1]):
        forms = {form for text in forms for form in _escaped(text)}
        # Also mask each line separately, because tracebacks of exception groups indent the lines of a message.
        forms.update(line for line in map(str.strip, secret.splitlines()) if len(line) >= _MIN_LINE_LENGTH)
    return forms


def _escaped(text: str) -> tuple[str, ...]:
    in_html = html.escape(text)
    return (
        text,
        repr(text)[1:-1],
        repr(text + '"')[1:-2],  # as repr() escapes it inside a string that has both kinds of quotes
        ascii(text)[1:-1],
        repr(text.encode("utf-8", "backslashreplace"))[2:-1],
        json.dumps(text)[1:-1],
        json.dumps(text, ensure_ascii=False)[1:-1],
        text.replace("'", "''"),
        in_html,
        in_html.replace("&#x27;", "&#39;").replace("&quot;", "&#34;"),  # Jinja
    )


def _decodings(word: str) -> Iterator[bytes]:
    """Yield the Base64 and hexadecimal decodings of a word at every alignment, since encoded data can start anywhere."""
    digits = word.rstrip("=")
    for skipped in range(4):
        rest = digits[skipped:]
        standard = rest.replace("-", "+").replace("_", "/")  # The text may be URL-safe Base64.
        yield base64.b64decode(standard + "A" * (-len(standard) % 4))
    for run in _HEX.findall(digits):
        for rest in (run, run[1:]):
            yield bytes.fromhex(rest[: len(rest) // 2 * 2])


# --- Keys -------------------------------------------------------------------------------------------------

_FRAGMENT_LENGTH: Final = 8  # A substring of a secret that is this long is masked too, as in token[:8].
_WORD: Final = re.compile(r"[^\W_]+")


def masked_key(key: str, secrets: Iterable[Any]) -> str:
    """Return `key` with secrets and fragments of secrets masked, ignoring case."""
    return key_masker(secrets)(key)


def key_masker(secrets: Iterable[Any]) -> Callable[[str], str]:
    """Return `masked_key()` for these secrets as a function, which indexes them only once."""
    values = list(strings_in(list(secrets)))
    if not values:
        return lambda key: key
    known = {_fold(value).strip() for value in values}
    return partial(_masked_key, known, "\x00".join(known), Scrubber(values))


def _masked_key(known: set[str], haystack: str, scrub: Scrubber, key: str) -> str:
    folded = _fold(key)
    hidden: set[int] = set()
    for at in range(len(key) - _FRAGMENT_LENGTH + 1):
        if folded[at : at + _FRAGMENT_LENGTH] in haystack:
            hidden.update(range(at, at + _FRAGMENT_LENGTH))
    for length in range(MIN_SECRET_LENGTH, _FRAGMENT_LENGTH):
        for at in range(len(key) - length + 1):
            if folded[at : at + length] in known:
                hidden.update(range(at, at + length))
    for word in _WORD.finditer(folded):  # A very short secret is masked only where it is a whole word.
        if word[0] in known:
            hidden.update(range(*word.span()))
    if not hidden:
        return scrub(key)  # The key may still contain an encoded secret.
    masked = "".join(
        character if at not in hidden else "" if at - 1 in hidden else MASK for at, character in enumerate(key)
    )
    return scrub(masked)


def _fold(text: str) -> str:
    """Return the text in lower case, with its length unchanged."""
    return text.replace("\u0130", "i").lower()
