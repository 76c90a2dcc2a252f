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
from collections.abc import Callable, Collection, Iterable, Iterator
from datetime import date, time, timedelta
from functools import partial
from typing import Any, Final
from urllib.parse import quote, unquote, unquote_plus
from uuid import UUID

from django_pgbus.storage.formats.typed_values import to_text

MASK: Final = "********"

MIN_SECRET_LENGTH: Final = 4  # Shorter secrets are not searched for, because they would match inside unrelated words.
_MIN_LINE_LENGTH: Final = 12  # Lines of a multi-line secret that are this long are also masked separately.
_PIECE_LENGTH: Final = 32  # Longer secrets are indexed in pieces of this length, which bounds the work per character.
_MAX_URL_DECODINGS: Final = 2  # A URL inside a query string is encoded twice.
_EXCERPT_LENGTH: Final = 30_000  # the characters that are kept at each end of a huge text
# Any fragment as long as two pieces is recognized. A character has up to four bytes, and "%25C3" encodes one of them twice.
_MAX_UNRECOGNIZED_LENGTH: Final = 2 * _PIECE_LENGTH * 4 * len("%25C3")

_NEEDS_ESCAPING: Final = re.compile(r"""[^ -~]|["&'<>\\]""")  # not printable ASCII, or special in a string or in HTML
_AUTHORIZATION: Final = re.compile(r"(?:Bearer|Basic|Token) +(\S+)", re.IGNORECASE)
_URL_ENCODED: Final = re.compile(r"(?<!\S)[^\s%+]*+[%+]\S*")  # a whole word that contains "%" or "+"
_BASE64: Final = re.compile(r"[A-Za-z0-9+/_-]{6,}+={0,2}")
_HEX: Final = re.compile(r"[0-9A-Fa-f]{8,}")


class Scrubber:
    """
    A reusable function that masks every string and number found in `secrets`, which are decoded arguments.

    Each form of a secret, verbatim or escaped, is cut into pieces of up to 32 characters. At each position of the text, the
    next few characters tell which lengths of pieces to look up.
    """

    def __init__(self, secrets: Iterable[Any]) -> None:
        self._form_and_offset_by_piece: dict[str, tuple[str, int]] = {}
        self._piece_lengths_by_prefix: dict[str, set[int]] = {}
        for secret in dict.fromkeys(strings_in(list(secrets))):
            for form in _forms(secret):
                if len(form) >= MIN_SECRET_LENGTH:
                    self._index(form)

    def __call__(self, text: str) -> str:
        """Return the text with every secret masked."""
        return self._mask(text) if self._form_and_offset_by_piece else text

    def _mask(self, text: str) -> str:
        text = self._mask_verbatim(text)
        text = _URL_ENCODED.sub(self._mask_url, text)
        return self._mask_binary(text)

    def _index(self, form: str) -> None:
        # The last piece overlaps the one before it, so that it has the full length too.
        last_offset = max(0, len(form) - _PIECE_LENGTH)
        for offset in (*range(0, last_offset, _PIECE_LENGTH), last_offset):
            piece = form[offset : offset + _PIECE_LENGTH]
            self._form_and_offset_by_piece.setdefault(piece, (form, offset))
            self._piece_lengths_by_prefix.setdefault(piece[:MIN_SECRET_LENGTH], set()).add(len(piece))

    def _spans(self, text: str) -> Iterator[tuple[int, int]]:
        """Yield (start, end) for each secret or fragment in `text`. The spans may overlap."""
        # The loop reads this for every character, and a local is faster.
        lengths_by_prefix = self._piece_lengths_by_prefix
        resume_at = 0
        for position in range(len(text)):
            prefix = text[position : position + MIN_SECRET_LENGTH]
            if prefix not in lengths_by_prefix or position < resume_at:
                continue
            candidates = (text[position : position + length] for length in lengths_by_prefix[prefix])
            pieces = (candidate for candidate in candidates if candidate in self._form_and_offset_by_piece)
            piece = max(pieces, key=len, default="")
            if not piece:
                continue
            start, end = self._span_around(text, position, piece)
            resume_at = end - _PIECE_LENGTH  # A piece that begins earlier would lie inside this span.
            yield start, end

    def _span_around(self, text: str, start: int, piece: str) -> tuple[int, int]:
        """Return the span of the piece at `start`, extended into its neighbouring pieces as far as the text agrees."""
        end = start + len(piece)
        form, offset = self._form_and_offset_by_piece[piece]
        if len(form) <= _PIECE_LENGTH:  # The piece is the whole form, and has no neighbours.
            return start, end
        text_before = text[max(0, start - _PIECE_LENGTH) : start]
        form_before = form[max(0, offset - _PIECE_LENGTH) : offset]
        text_after = text[end : end + _PIECE_LENGTH]
        form_after = form[offset + _PIECE_LENGTH : offset + 2 * _PIECE_LENGTH]
        start -= _common_length(text_before[::-1], form_before[::-1])
        end += _common_length(text_after, form_after)
        return start, end

    def _contains(self, text: str) -> bool:
        return next(self._spans(text), None) is not None

    def _mask_verbatim(self, text: str) -> str:
        """Replace the secrets that appear in one of their forms. Spans that touch or overlap share one mask."""
        parts: list[str] = []
        masked_until = 0
        for start, end in sorted(self._spans(text)):
            if not parts or start > masked_until:
                parts += (text[masked_until:start], MASK)
            masked_until = max(masked_until, end)
        return "".join(parts) + text[masked_until:]

    def _mask_url(self, match: re.Match[str]) -> str:
        """
        Return a URL-encoded word with its secrets masked, or unchanged if it has none.

        Libraries escape different characters, so the word is decoded instead of the secrets being encoded. A "+" may be a
        plus or a space, so both decodings are tried.
        """
        for decode in (unquote, unquote_plus):
            word = match[0]
            for _ in range(_MAX_URL_DECODINGS):
                decoded = decode(word)
                if decoded == word:
                    break
                masked = self._mask_binary(self._mask_verbatim(decoded))
                if masked != decoded:
                    # Encode spaces and special characters again, so that the word stays one word.
                    encoded = quote(masked, safe=string.punctuation, errors="backslashreplace")
                    return self._mask_remaining(encoded)
                word = decoded
        return match[0]

    def _mask_remaining(self, word: str) -> str:
        """Mask a whole word if, after the known matches are masked, it still holds a secret in another encoding."""
        decoded_once = unquote_plus(word)
        decodings = (decoded_once, unquote(unquote(word)), unquote_plus(decoded_once))
        return MASK if any(map(self._contains, decodings)) else word

    def _mask_binary(self, text: str) -> str:
        """Mask each whole word that holds a secret in Base64 or hexadecimal, whose digits are valid Base64 too."""

        def mask(match: re.Match[str]) -> str:
            # No argument contains NUL, so a secret cannot match across two decodings.
            decoded = b"\x00".join(_decodings(match[0])).decode("utf-8", "replace")
            return MASK if self._contains(decoded) else match[0]

        return _BASE64.sub(mask, text)


class RareSecretScrubber(Scrubber):
    """
    A Scrubber for a few long secrets that hardly any text has. It rules most texts out with plain searches.

    Those do not find a secret that the text has only in hexadecimal, or that is encoded in several ways at once.
    """

    def __init__(self, secrets: Collection[str]) -> None:
        super().__init__(secrets)
        # Base64 encodes groups of three bytes, and a secret may begin anywhere in a group.
        starts = [secret.encode(errors="replace")[offset : offset + 12] for secret in secrets for offset in range(3)]
        self._traces = {*self._form_and_offset_by_piece, *(base64.b64encode(start).decode() for start in starts)}

    def __call__(self, text: str) -> str:
        """Return the text with every secret masked."""
        if not self._traces:
            return text
        decodings = {text}
        for _ in range(_MAX_URL_DECODINGS):
            decodings |= {decode(encoded) for encoded in decodings for decode in (unquote, unquote_plus)}
        return self._mask(text) if any(trace in decoded for decoded in decodings for trace in self._traces) else text


def masked_excerpt(text: str, scrub: Callable[[str], str]) -> str:
    """Return `scrub(text)`, but only for the start and the end of a huge text, which would take long to mask."""
    if len(text) <= 2 * _EXCERPT_LENGTH:
        return scrub(text)
    # A secret that was cut in two may be recognized only in a longer excerpt, so keep what both excerpts agree on.
    lengths = (_EXCERPT_LENGTH, _EXCERPT_LENGTH + _MAX_UNRECOGNIZED_LENGTH)
    start, longer_start = (scrub(text[:length]) for length in lengths)
    end, longer_end = (scrub(text[-length:]) for length in lengths)
    kept_start = _common_length(start, longer_start)
    kept_end = _common_length(end[::-1], longer_end[::-1])
    return f"{start[:kept_start]} ... {end[len(end) - kept_end :]}"


def strings_in(value: Any) -> Iterator[str]:
    """Yield the strings, numbers and typed values inside a value, as strings. Dict keys are not treated as secrets."""
    pending = [value]
    while pending:
        match item := pending.pop():
            case str():
                yield item
            case dict():
                pending += item.values()
            case list() | tuple() | set() | frozenset():
                pending += item
            case bytes():  # A parameter's default need not be JSON.
                yield item.decode("utf-8", "replace")
                yield repr(item)[2:-1]  # without the b and the quotes
            case bool() | None:
                pass
            case UUID():
                yield from (str(item), item.hex)
            case date() | time() | timedelta():
                stored_text, _ = to_text(item)
                yield from (stored_text, str(item), repr(item))
            case _:
                yield str(item)


def _common_length(left: str, right: str) -> int:
    """Return how many leading characters two strings share."""
    if left == right:
        return len(left)
    shorter_length = min(len(left), len(right))
    for index in range(shorter_length):
        if left[index] != right[index]:
            return index
    return shorter_length


def _forms(secret: str) -> set[str]:
    """Return the secret and its commonly escaped forms."""
    forms = {secret, secret.strip()}
    if header := _AUTHORIZATION.fullmatch(secret.strip()):  # An error may quote the token without its scheme.
        forms.add(header[1])
    if _NEEDS_ESCAPING.search(repr(secret)[1:-1]):  # Otherwise every escaped form would equal the secret.
        forms = {form for text in forms for form in _escaped(text)}
        # Also mask each line separately, because tracebacks of exception groups indent the lines of a message.
        forms.update(line for line in map(str.strip, secret.splitlines()) if len(line) >= _MIN_LINE_LENGTH)
    return forms


def _escaped(text: str) -> tuple[str, ...]:
    """Return the text as Python, JSON, SQL and HTML escape it. The slices remove the quotes around a literal."""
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
    standard_digits = digits.replace("-", "+").replace("_", "/")  # The text may be URL-safe Base64.
    for start in range(4):  # Base64 is decoded in groups of four digits.
        aligned = standard_digits[start:]
        padding = "A" * (-len(aligned) % 4)  # "A" is the digit zero.
        yield base64.b64decode(aligned + padding)
    for hex_digits in _HEX.findall(digits):
        for aligned in (hex_digits, hex_digits[1:]):
            even_length = len(aligned) // 2 * 2
            yield bytes.fromhex(aligned[:even_length])


# --- Keys -------------------------------------------------------------------------------------------------

_FRAGMENT_LENGTH: Final = 8  # A substring of a secret that is this long is masked too, as in token[:8].
_WORD: Final = re.compile(r"[^\W_]+")


# The characters that `_forms()` neither escapes nor strips.
_PLAIN_BYTES: Final = bytes(byte for byte in range(ord("!"), ord("~") + 1) if not _NEEDS_ESCAPING.match(chr(byte)))


class _ShortTextScrubber(Scrubber):
    """Masks as a Scrubber does, but indexes only the secrets that may occur in the text, or in a decoding of it."""

    def __init__(self, secrets: list[str]) -> None:
        joined_secrets = "".join(secrets)
        is_plain = not joined_secrets.encode("ascii", "backslashreplace").translate(None, _PLAIN_BYTES)
        forms = secrets if is_plain else [form for secret in secrets for form in _forms(secret)]
        self._short_forms = [form for form in forms if MIN_SECRET_LENGTH <= len(form) < _PIECE_LENGTH]
        self._long_forms = [form for form in forms if len(form) >= _PIECE_LENGTH]
        self._joined_forms = joined_secrets if is_plain else "".join(forms)

    def __call__(self, text: str) -> str:
        return self._mask(text)

    def _spans(self, text: str) -> Iterator[tuple[int, int]]:
        scrubber = Scrubber(())
        for form in self._forms_like(text):
            scrubber._index(form)
        return scrubber._spans(text)

    def _forms_like(self, text: str) -> list[str]:
        """Return at least those forms of which the text has a piece."""
        forms = [form for form in self._short_forms if form in text]
        if len(text) < _PIECE_LENGTH:
            return forms

        # Wherever a piece lies in the text, it covers one of these blocks.
        length = _PIECE_LENGTH // 2
        blocks = {text[start : start + length] for start in range(0, len(text) - length + 1, length)}
        if shared_blocks := [block for block in blocks if block in self._joined_forms]:
            forms += [form for form in self._long_forms if any(block in form for block in shared_blocks)]
        return forms


def masked_key(key: str, secrets: Iterable[Any]) -> str:
    """Return `key` with secrets and fragments of secrets masked, ignoring case."""
    return _key_masker(secrets, _ShortTextScrubber)(key)


def key_masker(secrets: Iterable[Any]) -> Callable[[str], str]:
    """Return `masked_key()` for these secrets as a function. It indexes them all, which pays off for many keys."""
    return _key_masker(secrets, Scrubber)


def _key_masker(secrets: Iterable[Any], scrubber_of: Callable[[list[str]], Scrubber]) -> Callable[[str], str]:
    values = list(strings_in(list(secrets)))
    if not values:
        return lambda key: key
    stripped = [value.strip() for value in values]
    short_secrets = {_lowercase(value) for value in stripped if len(value) < _FRAGMENT_LENGTH}
    joined_secrets = _lowercase("\x00".join(stripped))  # One search covers them all. No key contains NUL.
    return partial(_masked_key, short_secrets, joined_secrets, scrubber_of(values))


def _masked_key(short_secrets: set[str], joined_secrets: str, scrub: Scrubber, key: str) -> str:
    """Return `key` with its secrets masked. `_key_masker()` prepares the other arguments."""
    secret_indexes = _secret_indexes(_lowercase(key), short_secrets, joined_secrets)
    if secret_indexes:
        parts = []
        for index, character in enumerate(key):
            if index not in secret_indexes:
                parts.append(character)
            elif index - 1 not in secret_indexes:  # Adjacent characters share one mask.
                parts.append(MASK)
        key = "".join(parts)
    return scrub(key)  # The key may still contain an encoded secret.


def _secret_indexes(lowercase_key: str, short_secrets: set[str], joined_secrets: str) -> set[int]:
    """Return the indexes of the key's characters that belong to a secret."""
    indexes: set[int] = set()

    # Any fragment of a long secret is masked. A character is much quicker to search for, and rules many fragments out.
    shared_characters = {character for character in set(lowercase_key) if character in joined_secrets}
    for start in range(len(lowercase_key) - _FRAGMENT_LENGTH + 1):
        fragment = lowercase_key[start : start + _FRAGMENT_LENGTH]
        if shared_characters.issuperset(fragment) and fragment in joined_secrets:
            indexes.update(range(start, start + _FRAGMENT_LENGTH))

    # A secret that is shorter than a fragment is masked wherever all of it appears.
    for length in range(MIN_SECRET_LENGTH, _FRAGMENT_LENGTH):
        for start in range(len(lowercase_key) - length + 1):
            if lowercase_key[start : start + length] in short_secrets:
                indexes.update(range(start, start + length))

    # A very short secret is masked only where it is a whole word.
    for word in _WORD.finditer(lowercase_key):
        if word[0] in short_secrets:
            indexes.update(range(word.start(), word.end()))
    return indexes


def _lowercase(text: str) -> str:
    """Return the text in lower case, with its length unchanged."""
    return text.replace("\u0130", "i").lower()  # lower() would turn this dotted capital I into two characters.
