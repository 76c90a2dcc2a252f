"""
Validate topics and match them against patterns, following the rules of an AMQP topic exchange.

A topic consists of words joined by dots. In a pattern, `*` matches exactly one word and `#` matches zero or more words.
For example, `orders.#` matches `orders` and `orders.created.eu`, and `*.created` matches `orders.created`.

A pattern is compiled once, when it is declared. The literal words before its first wildcard (the prefix) and after its
last wildcard (the suffix) are used for an index lookup. PostgreSQL then confirms the match with a regular expression.
"""

from __future__ import annotations

import operator
import re
from dataclasses import dataclass
from functools import lru_cache
from itertools import accumulate
from typing import Final

from django_pgbus.exceptions import InvalidTopic

MAX_LENGTH: Final = 255
ONE_WORD: Final = "*"
ANY_WORDS: Final = "#"
_WORD: Final = re.compile(r"[A-Za-z0-9_-]+")
_ALLOWED: Final = "ASCII letters, digits, '-' and '_'"


@dataclass(frozen=True, slots=True, kw_only=True)
class Pattern:
    """A compiled topic pattern. `regex` is matched against the topic with a leading dot added."""

    text: str
    prefix: str
    suffix: str
    regex: str


def check_topic(topic: object) -> str:
    """Return the topic as a plain string, or raise InvalidTopic if it is not valid."""
    if not isinstance(topic, str):
        raise InvalidTopic(f"topic must be a string, got {type(topic).__name__}.")
    text = str.__str__(topic)  # For a member of a (str, Enum) class, str() would return its name instead of its value.
    if problem := _topic_problem(text):
        raise InvalidTopic(f"The topic {_quoted(text)} {problem}.")
    return text


def compiled(pattern: object) -> Pattern:
    """Return the compiled pattern, or raise InvalidTopic if the pattern is not valid."""
    if not isinstance(pattern, str):
        raise InvalidTopic(f"A topic pattern must be a string, got {type(pattern).__name__}.")
    return _compiled(str.__str__(pattern))  # Unlike str(), this gives the value of a (str, Enum) member.


@lru_cache(maxsize=4096)
def _compiled(pattern: str) -> Pattern:
    words = pattern.split(".")
    # Replace each wildcard with an ordinary word, so that the pattern can be validated as a topic.
    as_topic = ".".join("x" if word in {ONE_WORD, ANY_WORDS} else word for word in words)
    if problem := _topic_problem(as_topic):
        raise InvalidTopic(
            f"The pattern {_quoted(pattern)} {problem}. A whole word may also be '*' (one word) or '#' (zero or more)."
        )
    words = _without_repeated_hashes(words)
    wildcard_indexes = [index for index, word in enumerate(words) if word in {ONE_WORD, ANY_WORDS}]
    prefix = words[: wildcard_indexes[0]] if wildcard_indexes else words
    suffix = words[wildcard_indexes[-1] + 1 :] if wildcard_indexes else words
    return Pattern(
        text=pattern,
        prefix=".".join(prefix),
        suffix=".".join(suffix),
        regex="^" + "".join(_word_regex(word) for word in words) + "$",
    )


def _without_repeated_hashes(words: list[str]) -> list[str]:
    """Shorten each "#.#" to "#", which matches the same topics."""
    kept_words = words[:1]
    for word in words[1:]:
        if word != ANY_WORDS or kept_words[-1] != ANY_WORDS:
            kept_words.append(word)
    return kept_words


def matches(pattern: str, topic: str) -> bool:
    """
    Return whether a pattern matches a topic. Raise InvalidTopic if either is not valid.

    The running time is proportional to the length of the pattern times the length of the topic.
    """
    compiled(pattern)  # This raises if the pattern is invalid.
    words = check_topic(topic).split(".")
    # reached[n] is True if the pattern words processed so far can match exactly the first n words of the topic.
    # For the topic "a.b", it is [False, True, False] after the pattern "a", and [False, True, True] after "a.#".
    reached = [True] + [False] * len(words)
    for pattern_word in pattern.split("."):
        if pattern_word == ANY_WORDS:  # Every position from the first reached one onward is now reached.
            reached = list(accumulate(reached, operator.or_))
        else:  # Each reached position advances by one word, if that word matches.
            reached = [False] + [
                was_reached and pattern_word in {ONE_WORD, word}
                for was_reached, word in zip(reached[:-1], words, strict=True)
            ]
    return reached[-1]


@lru_cache(maxsize=4096)
def lookups(topic: str) -> tuple[str, str]:
    """
    Return all prefixes and all suffixes of a topic, for the index lookup of patterns that might match.

    Each of the two lists starts with the empty string and is joined by spaces: "a.b" gives (" a a.b", " b a.b").
    """
    words = topic.split(".")
    prefixes = [".".join(words[:count]) for count in range(len(words) + 1)]
    suffixes = [".".join(words[len(words) - count :]) for count in range(len(words) + 1)]
    return " ".join(prefixes), " ".join(suffixes)


def _word_regex(word: str) -> str:
    """Return the regular expression for one word of a pattern, including the dot before it."""
    # The group is non-capturing, which lets PostgreSQL use its faster (DFA) matching algorithm.
    return {ONE_WORD: r"\.[^.]+", ANY_WORDS: r"(?:\.[^.]+)*"}.get(word, rf"\.{word}")


def _topic_problem(text: str) -> str | None:
    """Return why a topic is invalid, as the end of a sentence, or None if it is valid."""
    if not text:
        return "is empty"
    if len(text) > MAX_LENGTH:
        return f"is longer than {MAX_LENGTH} characters"
    return _word_problem(text)


@lru_cache(maxsize=4096)
def _word_problem(text: str) -> str | None:
    words = text.split(".")
    if "" in words:
        return "has an empty word (it starts or ends with a dot, or has two dots in a row)"
    if invalid_word := next((word for word in words if not _WORD.fullmatch(word)), None):
        return f"contains the invalid word {_quoted(invalid_word)}. Words may contain only {_ALLOWED}"
    return None


def _quoted(text: str) -> str:
    return ascii(text if len(text) <= 60 else text[:57] + "...")
