"""Secrets are found in a text however they are written, and however many or long they are."""

from __future__ import annotations

import base64
import html
import random
import traceback
from urllib.parse import quote, quote_plus, urlencode

import pytest

from django_pgbus.operations.reporting.masking import Code, Contents
from django_pgbus.storage.formats.payload import encode
from django_pgbus.tasks.masking import MASK, without
from tests.tasks.examples import import_order

SECRET = "alpha/bravo +é'&<charlie>="
LONG = " ".join(f"secret-{n}" for n in range(3000))


@pytest.mark.parametrize(
    "write",
    [
        quote,
        quote_plus,
        lambda text: quote(text, safe="'&=+/"),
        lambda text: quote(text).lower(),
        lambda text: quote(urlencode({"token": text})),
        html.escape,
        ascii,
        lambda text: repr(text.encode()),
        lambda text: repr(f'"{text}"'),
        lambda text: text.replace("'", "''"),
    ],
)
def test_escaped_and_url_encoded_secrets_are_masked(write):
    shown = without(f"401 for https://example.com/?t={write(SECRET)}&page=2 again", [SECRET])
    assert not any(word in shown for word in ("alpha", "bravo", "charlie"))
    assert shown.startswith("401 for https://example.com/?t=")
    assert shown.endswith("&page=2 again")


@pytest.mark.parametrize("encoder", [base64.b64encode, base64.urlsafe_b64encode, base64.b16encode])
@pytest.mark.parametrize("user", ["", "a:", "an:", "anna:"])
def test_base64_and_hexadecimal_secrets_are_masked(encoder, user):
    encoded = encoder(f"{user}{SECRET}".encode()).decode()
    assert without(f"Basic {encoded} refused", [SECRET]) == f"Basic {MASK} refused"
    assert without(f"Basic {quote(encoded, safe='')} refused", [SECRET]) == f"Basic {MASK} refused"


def test_a_text_without_secrets_is_unchanged():
    text = 'File "/app/tasks.py", line 3\n  a+b % 100%25 https://example.com/?q=a%20b%00 deadbeef00 SGVsbG8gd29ybGQ='
    assert without(text, [SECRET, LONG]) == text


def test_overlapping_secrets_leave_nothing():
    assert without("<abcdefgh>", ["abcdef", "defgh"]) == f"<{MASK}>"


def test_fragments_of_a_long_secret_are_masked():
    rng = random.Random(1)
    for start in (0, *rng.sample(range(len(LONG) - 300), 10)):
        assert without(f"<{LONG[start : start + rng.randrange(64, 300)]}>", [LONG]) == f"<{MASK}>"


def test_a_multi_line_secret_is_masked_in_an_exception_group():
    secret = "first-line-of-key\nsecond-line-of-key"
    text = "".join(traceback.format_exception(ExceptionGroup("failed", [ValueError(secret)])))
    assert "of-key" not in without(text, [secret])


def test_many_secrets_and_repetitive_ones_are_masked():
    emails = [f"user{n}@example.com" for n in range(5000)]
    assert without(repr(emails), [emails]) == repr([MASK] * 5000)
    assert without("A" * 100_000, ["A" * 50_000 + "B"]) == MASK


def test_the_admin_masks_a_traceback_before_it_shortens_it():
    (attempt,) = Contents(Code("task", import_order), encode([1, LONG], {}), [{"traceback": f"<{LONG}>"}]).attempts
    assert attempt.traceback == f"<{MASK}>"
