"""
Hide uniqueness and concurrency keys that contain a sensitive argument.

Such a key is stored unchanged, so that jobs from every release compete for the same lock. Operators see a masked name.
Admin links and MCP responses use an encrypted reference, which only a process with the project's SECRET_KEY can decrypt.

A reference is "masked:", followed by a tag and the encrypted key in URL-safe Base64 without padding. The tag is an HMAC
of the key. It proves that the reference is ours, and it selects the bytes with which the key is XORed.
"""

from __future__ import annotations

import base64
import hashlib
from dataclasses import dataclass
from typing import Final

from django.utils.crypto import constant_time_compare, salted_hmac

from django_pgbus.storage.postgres.keys import StoredKey
from django_pgbus.tasks.rules import sensitive_task_paths
from django_pgbus.tasks.scrubbing import MASK

PREFIX: Final = "masked:"
_TAG_BYTES: Final = 16
_PADDING_BLOCK_BYTES: Final = 32


def reference(key: str, name: str) -> str:
    """
    Return how admin links and MCP tools refer to a uniqueness or concurrency key.

    If the key's display `name` masks a secret, this is the encrypted key. Otherwise it is the key itself.
    """
    return _encrypt(key) if MASK in name else key


@dataclass(frozen=True, slots=True, kw_only=True)
class ListedKey:
    """The base of a key's statistics. `key` is the stored form. `name` is the original or masked form, or empty."""

    key: str
    name: str

    @property
    def label(self) -> str:
        """Return the text for operators to read, in which secrets are masked."""
        return self.name or self.key

    @property
    def reference(self) -> str:
        """Return the text for links and MCP tools, which is encrypted if the key contains a secret."""
        return reference(self.key, self.name)


def for_log(key: str, name: str) -> str:
    """
    Return a uniqueness or concurrency key for logging. `name` is its stored display name.

    The key is encrypted if that name masks a secret. A task may have declared `sensitive` after the name was stored, so
    all keys are encrypted if any task has that option.
    """
    return _encrypt(key) if sensitive_task_paths else reference(key, name)


def resolve(text: str) -> str:
    """Return the stored key for an encrypted identifier from `reference()`. Any other string is returned unchanged."""
    if not text.startswith(PREFIX):
        return text
    try:
        raw = base64.b64decode(text.removeprefix(PREFIX) + "==", altchars=b"-_")  # Surplus padding is ignored.
    except ValueError:
        return text
    tag = raw[:_TAG_BYTES]
    plain = _xor(raw[_TAG_BYTES:], tag)
    if not constant_time_compare(tag, _tag(plain)):
        return text  # It only looks like a reference, or SECRET_KEY has changed.
    return StoredKey(plain.rstrip(b"\x00").decode())


def _encrypt(key: str) -> str:
    """Encrypt deterministically (SIV): the HMAC of the key authenticates it and selects the key stream."""
    plain = key.encode()
    # Pad to hide the key's length. Keys contain no NUL, so this is reversible.
    plain += b"\x00" * (-len(plain) % _PADDING_BLOCK_BYTES)
    tag = _tag(plain)
    return PREFIX + base64.urlsafe_b64encode(tag + _xor(plain, tag)).decode().rstrip("=")


def _tag(plain: bytes) -> bytes:
    return salted_hmac("django_pgbus.secret_keys.tag", plain, algorithm="sha256").digest()[:_TAG_BYTES]


def _xor(data: bytes, tag: bytes) -> bytes:
    """Encrypt or decrypt `data` with the key stream that belongs to this tag."""
    seed = salted_hmac("django_pgbus.secret_keys.stream", tag, algorithm="sha256").digest()
    key_stream = hashlib.shake_256(seed).digest(len(data))
    return bytes(a ^ b for a, b in zip(data, key_stream, strict=True))
