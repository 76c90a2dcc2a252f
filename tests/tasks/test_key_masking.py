"""Masking one key indexes only the secrets that it may contain, and hides all that an index of every secret would."""

from __future__ import annotations

import base64
import hashlib
import html
import json
from unittest import mock
from urllib.parse import quote, quote_plus

import pytest

from django_pgbus.tasks.scrubbing import MASK, Scrubber, key_masker, masked_key

TOKENS = [hashlib.sha512(str(number).encode()).hexdigest() for number in range(200)]
ENCODINGS = {
    "verbatim": str,
    "upper case": str.upper,
    "Base64": lambda text: base64.b64encode(f"user:{text}".encode()).decode(),
    "Base64 of its end": lambda text: base64.urlsafe_b64encode(text[-70:].encode()).decode(),
    "hexadecimal": lambda text: text.encode().hex(),
    "URL": lambda text: "".join(f"%{byte:02X}" for byte in text.encode()),
    "URL twice": lambda text: quote(quote_plus(text)),
    "Base64 in a URL": lambda text: quote(base64.b64encode(text.encode()), safe=""),
    "JSON": json.dumps,
    "HTML": html.escape,
    "Base64 of JSON": lambda text: base64.b64encode(json.dumps(text).encode()).decode(),
}


@pytest.mark.parametrize("encode", ENCODINGS.values(), ids=ENCODINGS)
@pytest.mark.parametrize("secret", ["hunter2", "a/b c+d", "пароль", "<'\"&>", "x" + TOKENS[0][:31], TOKENS[0][::-1]])
def test_an_encoded_secret_among_many_is_masked(secret, encode):
    secrets = [*TOKENS[1:20], secret]
    for padding in range(17):
        key = f"{'k' * padding}:{encode(secret)}:7"
        assert masked_key(key, secrets) == key_masker(secrets)(key)
        assert MASK in masked_key(key, secrets)


@pytest.mark.parametrize(
    ("key", "shown", "needed"),
    [
        ("campaign-12", "campaign-12", set()),
        ("campaign-" + "spring-sale-" * 9, "campaign-" + "spring-sale-" * 9, set()),
        (f"device:{TOKENS[7]}", f"device:{MASK}", set()),
        (f"device:{TOKENS[7].encode().hex()}", f"device:{MASK}", {TOKENS[7]}),
    ],
    ids=["short", "long", "verbatim", "encoded"],
)
def test_a_key_does_not_index_the_secrets_that_it_lacks(key, shown, needed):
    with mock.patch.object(Scrubber, "_index", autospec=True, side_effect=Scrubber._index) as index:
        assert masked_key(key, TOKENS) == shown
    assert {call.args[1] for call in index.call_args_list} == needed
