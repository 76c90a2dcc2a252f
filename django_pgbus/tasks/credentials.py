"""
Tell the names of credentials, whose values are sensitive without a declaration.

Only the last words of a name count, in any case and spelling. So `api_token`, `clientSecret` and `X-Api-Key` are the names
of credentials, but `token_id`, `max_tokens`, `cache_key` and `author` are not.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from functools import lru_cache
from typing import Final

# A name is compared by its end, so a longer one need not be read or cached whole.
_MAX_NAME_LENGTH: Final = 100

_CERTAIN: Final = re.compile(
    r"(.*[-_])?(auth|authorization|cookies?|credentials?|password|passwd|secret|(api|access|private|secret)[-_]?key"
    r"|(access|api|auth|bearer|refresh|security|session)[-_]?token)|x-.*-(key|token|signature)",
    re.IGNORECASE,
)
# Other tokens may be harmless, as that of a result's next page is. Django's forms have `password1` and `password2`.
_LIKELY: Final = re.compile(
    r"(.*[-_])?(jwt|(signing|encryption)[-_]?key)|.*(passphrase|password[s12]?|secrets?|token)", re.IGNORECASE
)
_WORD_BREAK: Final = re.compile(r"(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])|[\s.:]")

# Finds the end of each quoted name that the two patterns above accept, in lower case. PostgreSQL uses it too.
QUOTED_NAME_PATTERN: Final = (
    r"(auth|authorization|cookies?|credentials?|jwt|passphrase|passwd|password[s12]?|secrets?|token"
    r"|(api|access|private|secret|signing|encryption).?key|-key|-signature)[\x22\x27]"
)
_QUOTED_NAME: Final = re.compile(QUOTED_NAME_PATTERN)


def is_credential(name: object, readable: Collection[str] = ()) -> bool:
    """Return whether this parameter or key is named like a credential, and is not among those declared `readable`."""
    return isinstance(name, str) and _is_credential(name[-_MAX_NAME_LENGTH:]) and name not in readable


@lru_cache(maxsize=4096)
def _is_credential(name: str) -> bool:
    words = _WORD_BREAK.sub("_", name)
    return is_certain_credential(name) or is_certain_credential(words) or bool(_LIKELY.fullmatch(words))


def is_certain_credential(name: str) -> bool:
    """Return whether the name leaves no doubt. Masking a harmless value costs little, but dropping it needs this test."""
    return bool(_CERTAIN.fullmatch(name))


def may_name_credentials(names: Collection[str]) -> bool:
    """Return False if none of these names is that of a credential. One search is faster than a test of each name."""
    return may_hold_credentials('"'.join(names) + '"')


def may_hold_credentials(text: str) -> bool:
    """Return False if no key in this JSON or repr is named like a credential, so that it need not be decoded."""
    return bool(_QUOTED_NAME.search(text.lower()))
