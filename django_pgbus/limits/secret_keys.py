"""
Hide uniqueness and concurrency keys that contain a sensitive argument.

Such a key is stored unchanged, so that jobs from every release compete for the same lock. Operators see a masked name.
Admin links and MCP responses use an encrypted reference, which only a process with the project's SECRET_KEY can decrypt.
"""

from __future__ import annotations

import base64
import hashlib
import re
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, Final

from django.utils.crypto import constant_time_compare, salted_hmac

from django_pgbus.postgres.keys import StoredKey
from django_pgbus.tasks.scrubbing import MASK, MIN_SECRET_LENGTH, Scrubber, strings_in

PREFIX: Final = "masked:"
_FRAGMENT_LENGTH: Final = 8  # A substring of a secret that is this long is masked too, as in token[:8].
_TAG_BYTES: Final = 16
_WORD: Final = re.compile(r"[^\W_]+")

# Paths of the tasks declared in this process that have both sensitive arguments and a key function.
declaring_tasks: set[str] = set()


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
    masked = "".join(one if at not in hidden else "" if at - 1 in hidden else MASK for at, one in enumerate(key))
    return scrub(masked)


def _fold(text: str) -> str:
    """Return the text in lower case, with its length unchanged."""
    return text.replace("\u0130", "i").lower()


def reference(key: str, name: str) -> str:
    """
    Return how admin links and MCP tools refer to a uniqueness or concurrency key.

    If the key's display `name` masks a secret, this is the encrypted key. Otherwise it is the key itself.
    """
    return _encrypt(key) if MASK in name else key


def for_log(key: str) -> str:
    """
    Return a uniqueness or concurrency key for logging when its job is unknown.

    The key is encrypted if any task could put sensitive arguments in its keys.
    """
    return _encrypt(key) if declaring_tasks else key


def resolve(text: str) -> str:
    """Return the stored key for an encrypted identifier from `reference()`. Any other string is returned unchanged."""
    if not text.startswith(PREFIX):
        return text
    try:
        raw = base64.b64decode(text.removeprefix(PREFIX) + "==", altchars=b"-_")
    except ValueError:
        return text
    tag = raw[:_TAG_BYTES]
    plain = _xor(raw[_TAG_BYTES:], tag)
    return StoredKey(plain.rstrip(b"\x00").decode()) if constant_time_compare(tag, _tag(plain)) else text


def _encrypt(key: str) -> str:
    """Encrypt deterministically (SIV): the HMAC of the key authenticates it and selects the key stream."""
    plain = key.encode()
    plain += b"\x00" * (-len(plain) % 32)  # Pad to hide the key's length. Keys contain no NUL, so this is reversible.
    tag = _tag(plain)
    return PREFIX + base64.urlsafe_b64encode(tag + _xor(plain, tag)).decode().rstrip("=")


def _tag(plain: bytes) -> bytes:
    return salted_hmac("django_pgbus.secret_keys.tag", plain, algorithm="sha256").digest()[:_TAG_BYTES]


def _xor(data: bytes, tag: bytes) -> bytes:
    seed = salted_hmac("django_pgbus.secret_keys.stream", tag, algorithm="sha256").digest()
    return bytes(a ^ b for a, b in zip(data, hashlib.shake_256(seed).digest(len(data)), strict=True))
