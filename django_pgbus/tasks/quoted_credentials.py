"""
Find the credentials that a text quotes, such as an error's message. This takes linear time.

The job's arguments do not reveal such a credential. It is recognized by the name in front of it, or as a setting's value.
"""

from __future__ import annotations

import copy
import re
from collections.abc import Collection, Iterator
from contextlib import suppress
from functools import cache
from typing import Any, Final

from django.conf import settings
from django.core.signals import setting_changed

from django_pgbus.tasks.credentials import is_credential, may_be_text_tokens
from django_pgbus.tasks.scrubbing import MASK, RareSecretScrubber

Span = tuple[int, int]

MIN_KEY_LENGTH: Final = 8  # A shorter value may well be an ordinary word.
_MIN_SETTING_LENGTH: Final = 16  # A shorter one may be a placeholder, such as "postgres" or "changeme".
_SECRET_SETTING_ENDINGS: Final = ("KEY", "TOKEN", "SECRET", "PASSWORD")

_START: Final = re.compile(
    r"""
      ^(?P<indent>[ |]*+)File[ ]"[^\n]*+(?:\n(?P=indent)[ ][ ][^\n]*+)*+  # A traceback's source lines are skipped.
    | ://[^/:@\s]*+:(?!\d++[?\#'",])(?P<password>[^/\s]+)@
    | ://(?P<long_user>[\w-]{20,}+):?@                                    # A token can take the place of the user.
    | \bBearer[ ](?P<bearer>[\w.~+/=-]{20,}+)
    | (?:%3F|%26|(?<![\w.-]))(?P<name>[\w.-]++)
      (?: (?P<assignment>\\*+['"]?\]?[ ]*+=[ ]*+)(?=b?\\*+['"])(?!"\w++"\.)  # of a string, but not of SQL's "a"."b"
        | (?P<equals>\]?=(?!=)|%3D|\)=\()                                 # as in a URL, a repr or PostgreSQL's errors
        | \\*+['"](?:(?P<dict_colon>[ ]?:)|(?P<comma>,))[ ]?
        | :(?!//)[ ]? )
    | (?<![\w-])--(?P<option>[\w-]++)[ ]                                  # as in a shell's command
    """,
    re.VERBOSE | re.MULTILINE,
)
# A string inside another string has backslashes before its quotes. One that was cut off ends with its line.
_STRING: Final = re.compile(r"""b?(?P<quote>\\*+['"])(?P<value>(?:(?!(?P=quote))(?:\\++.?|.))*+)""")
_BARE_VALUE: Final = re.compile(r"""(?![\[{(]|[A-Z]\w*+\()(?P<value>[^\s&'"<>]*+)""")  # not a list or an object
_WORD: Final = re.compile(
    r"""\[?(?:b?\\*+['"])?(?P<scheme>(?i:Bearer|Basic|Token)[ ])?"""
    r"""(?P<value>[^\s\\'"<>(;:]*+(?:;[ ][\w.-]++=[^\s\\'";:]*+)*+)"""  # A header can list several cookies.
)
_CLOSING_PUNCTUATION: Final = ".,;:)]}\\"
_NO_SECRETS: Final = frozenset({"", "None", "True", "False", "null", "true", "false", MASK})


def quoted_in(text: str, readable: Collection[str] = ()) -> list[str]:
    """Return the credentials that the text quotes behind their names."""
    return [text[start:end] for start, end in _spans(text, readable)]


def without_quoted(text: str, readable: Collection[str] = ()) -> str:
    """Return the text with a mask in place of each credential that it quotes."""
    text = without_secret_settings(text)
    parts: list[str] = []
    masked_until = 0
    for start, end in _spans(text, readable):
        parts += (text[masked_until:start], MASK)
        masked_until = end
    return "".join(parts) + text[masked_until:]


def _spans(text: str, readable: Collection[str]) -> Iterator[Span]:
    position = 0
    while found := _START.search(text, position):
        position = found.end()
        if found.lastgroup in ("password", "long_user", "bearer"):
            start, end = found.span(found.lastgroup)
        elif is_credential(found["name"] or found["option"], readable) and (span := _value_after(found)):
            start, end = span
        else:
            continue
        position = max(position, end)
        if not _is_harmless(found["name"] or "", text[start:end]):
            yield start, end


def _is_harmless(name: str, value: str) -> bool:
    is_count = may_be_text_tokens(name) and value.isdigit()
    is_working_directory = name in ("PWD", "OLDPWD") and value.startswith("/")
    return value in _NO_SECRETS or is_count or is_working_directory


def _value_after(name: re.Match[str]) -> Span | None:
    """Return where the value of a credential's name is, or None if the text only speaks of a credential."""
    text, position = name.string, name.end()
    if (name["assignment"] or name["equals"] or name["dict_colon"]) and (string := _STRING.match(text, position)):
        return string.span("value")
    if name["equals"]:
        bare_value = _BARE_VALUE.match(text, position)
        return _without_punctuation(bare_value) if bare_value else None

    # What is left may be a header, but also "Invalid token: expired" or a form's {'password': ['Too short.']}.
    word = _WORD.match(text, position)
    assert word is not None
    start, end = _without_punctuation(word)
    is_plain_word = text[start:end].isalpha() and text[start:end].islower()
    is_header = bool(word["scheme"]) or ("-" in (name["name"] or "") and not is_plain_word)
    looks_like_key = not name["comma"] and any(map(str.isdigit, text[start:end]))
    is_secret = end - start >= MIN_KEY_LENGTH and (is_header or looks_like_key)
    if not is_secret:
        return None
    rest = _BARE_VALUE.match(text, end)  # A key may go on after a colon.
    return start, _without_punctuation(rest)[1] if rest else end


def _without_punctuation(match: re.Match[str]) -> Span:
    start = match.start("value")
    return start, start + len(match["value"].rstrip(_CLOSING_PUNCTUATION))


# --- The secrets in the settings ----------------------------------------------------------------------------


def without_secret_settings(text: str) -> str:
    """Return the text with a mask in place of each secret from the settings."""
    return _settings_scrubber()(text) if settings.configured else text


@cache
def _settings_scrubber() -> RareSecretScrubber:
    return RareSecretScrubber(set(_secret_settings()))


def _secret_settings() -> Iterator[str]:
    # A copy is the plain object behind `settings`, which does not warn when a deprecated setting is read.
    plain_settings = settings
    with suppress(Exception):  # A library may have put its own object there.
        plain_settings = copy.copy(settings)
    for name in dir(plain_settings):
        if not name.endswith(_SECRET_SETTING_ENDINGS):
            continue
        with suppress(Exception):  # A property may compute the value.
            value = getattr(plain_settings, name)
            # `isinstance()` would evaluate a lazy object, which may call a service.
            if issubclass(type(value), str) and _is_secret_setting(name, value.strip()):
                yield value


def _is_secret_setting(name: str, value: str) -> bool:
    # A name such as MAPS_KEY may also be that of a cache key, which rarely has a digit.
    return len(value) >= _MIN_SETTING_LENGTH and (is_credential(name) or any(map(str.isdigit, value)))


def _on_setting_changed(*, setting: str, **kwargs: Any) -> None:
    if setting.endswith(_SECRET_SETTING_ENDINGS):
        _settings_scrubber.cache_clear()


setting_changed.connect(_on_setting_changed, dispatch_uid="pgbus.quoted_credentials")
