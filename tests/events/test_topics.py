"""Patterns match like those of an AMQP topic exchange, in Python and in SQL, and in bounded time."""

from __future__ import annotations

import enum
import re
from functools import cache
from itertools import accumulate

import pytest
from django.db import transaction
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from django_pgbus.events import subscriptions, topics
from django_pgbus.events.publishing import publish_many
from django_pgbus.events.topics import check_topic, compiled, lookups, matches
from django_pgbus.exceptions import InvalidTopic
from django_pgbus.models import Message
from tests.events.examples import a_handler

LITERALS = ["a", "b", "ab", "A", "-", "_", "0"]  # few, so that they meet
words = st.sampled_from([*LITERALS[:2] * 3, *LITERALS])
parts = st.sampled_from(["#"] * 4 + ["*"] * 4 + ["a"] * 4 + [*LITERALS])
some_topics = st.lists(words, min_size=1, max_size=6).map(".".join)
some_patterns = st.lists(parts, min_size=1, max_size=6).map(".".join)
LONG = ".".join("a" * 128)  # 255 characters


def long(strategy):
    return st.lists(strategy, min_size=100, max_size=250).map(lambda found: ".".join(found)[:255].rstrip("."))


def reference(pattern: str, topic: str) -> bool:
    """The definition, word by word."""
    wanted, given_ = pattern.split("."), topic.split(".")

    @cache
    def fits(part: int, word: int) -> bool:
        if part == len(wanted):
            return word == len(given_)
        if wanted[part] == "#":
            return fits(part + 1, word) or (word < len(given_) and fits(part, word + 1))
        return word < len(given_) and wanted[part] in {"*", given_[word]} and fits(part + 1, word + 1)

    return fits(0, 0)


def routed(patterns: list[str], published: list[str]) -> set[tuple[str, str]]:
    """Return (pattern, topic) of what the statement that publishes routes, one handler for each pattern."""
    with transaction.atomic():
        by_path = {f"nowhere.handler_{number}": pattern for number, pattern in enumerate(dict.fromkeys(patterns))}
        subscriptions.declare(a_handler(path, pattern) for path, pattern in by_path.items())
        counts = publish_many((topic, None) for topic in published)
        copies = list(Message.objects.filter(task__in=by_path).values_list("task", "topic"))
        assert sum(counts) >= len(copies)
        found = [(by_path[path], topic) for path, topic in copies]
        transaction.set_rollback(True)
    return set(found)


# --- what matches -------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("pattern", "yes", "no"),
    [
        ("orders", ["orders"], ["order", "orders.a", "a.orders", "Orders"]),
        ("orders.#", ["orders", "orders.a", "orders.a.b"], ["orders2", "ordersa", "a.orders"]),
        ("orders.*", ["orders.a", "orders.-"], ["orders", "orders.a.b"]),
        ("#", ["a", "a.b", LONG], []),
        ("*", ["a", "ab"], ["a.b"]),
        ("#.#", ["a", "a.b.c"], []),
        ("*.#", ["a", "a.b"], []),
        ("#.*", ["a", "a.b"], []),
        ("*.*", ["a.b"], ["a", "a.b.c"]),
        ("a.#.a", ["a.a", "a.b.a"], ["a", "a.b"]),
        ("a.*.a", ["a.b.a"], ["a", "a.a"]),
        ("a.b.#.b.c", ["a.b.b.c", "a.b.x.b.c"], ["a.b.c"]),
        ("#.a.#", ["a", "a.b", "b.a", "b.a.b"], ["b", "ab"]),
        ("*.a.#.*", ["x.a.y", "x.a.y.z"], ["x.a", "a.y"]),
    ],
)
@pytest.mark.django_db
def test_a_star_is_one_word_and_a_hash_any_number(pattern, yes, no):
    assert [matches(pattern, topic) for topic in yes + no] == [True] * len(yes) + [False] * len(no)
    assert routed([pattern], yes + no) == {(pattern, topic) for topic in yes}


@given(some_patterns, some_topics)
@settings(max_examples=500)
def test_python_matching_agrees_with_the_reference(pattern, topic):
    assert matches(pattern, topic) is reference(pattern, topic)


@given(long(parts), long(words))
def test_python_matching_agrees_with_the_reference_for_the_longest_patterns(pattern, topic):
    assert matches(pattern, topic) is reference(pattern, topic)


@given(st.lists(some_patterns, min_size=1, max_size=8), st.lists(some_topics, min_size=1, max_size=8, unique=True))
@settings(deadline=None, suppress_health_check=[HealthCheck.too_slow])
@example(["#", "#.#", "*.#", "#.*", "a.#.a", "#.a.#"], ["a", "a.a", "a.b.a"])
@pytest.mark.django_db
def test_sql_matching_agrees_with_the_reference(patterns, published):
    assert routed(patterns, published) == {(p, t) for p in patterns for t in published if reference(p, t)}


@given(st.lists(long(parts), min_size=1, max_size=4), st.lists(long(words), min_size=1, max_size=4, unique=True))
@settings(deadline=None, max_examples=25, suppress_health_check=[HealthCheck.too_slow, HealthCheck.large_base_example])
@pytest.mark.django_db
def test_sql_matching_agrees_with_the_reference_for_the_longest_patterns(patterns, published):
    assert routed(patterns, published) == {(p, t) for p in patterns for t in published if reference(p, t)}


@given(st.data(), long(words) | some_topics)
@settings(deadline=None, max_examples=50, suppress_health_check=[HealthCheck.too_slow])
@pytest.mark.django_db
def test_a_topic_matches_patterns_made_by_replacing_words_with_wildcards(data, topic):
    """Here nearly everything matches, where of two random texts little does."""
    pattern = ".".join(data.draw(st.sampled_from([word, "*", "#"])) for word in topic.split("."))
    assert matches(pattern, topic)
    assert routed([pattern], [topic]) == {(pattern, topic)}


@given(some_patterns, some_topics)
def test_a_matching_pattern_is_found_by_its_first_and_last_words(pattern, topic):
    prefixes, suffixes = (found.split(" ") for found in lookups(topic))
    one = compiled(pattern)
    assert not reference(pattern, topic) or (one.prefix in prefixes and one.suffix in suffixes)
    assert prefixes[0] == suffixes[0] == ""
    assert prefixes[-1] == suffixes[-1] == topic


# --- how long it takes --------------------------------------------------------------------------------

WORST = [
    ".".join(["#", "a"] * 63 + ["b"]),
    ".".join(["#", "*"] * 63 + ["b"]),
    ".".join(["*", "#"] * 64),
    ".".join(["#", "*", "a"] * 42 + ["b"]),
    ".".join(["#", "a", "a", "b"] * 31),
    ".".join(["#", "a"] + ["*"] * 100 + ["b"]),
    ".".join((["#", "a"] + ["*"] * 20) * 5),
    ".".join(["#"] * 127 + ["b"]),
    "#." + "a" * 250 + ".#",
]


@pytest.mark.parametrize("pattern", WORST)
def test_matching_takes_at_most_the_product_of_the_lengths_in_steps(monkeypatch, pattern):
    steps = 0

    def counted(items):
        nonlocal steps
        for item in items:
            steps += 1
            yield item

    monkeypatch.setattr(topics, "zip", lambda *lists, strict: counted(zip(*lists, strict=strict)), raising=False)
    monkeypatch.setattr(topics, "accumulate", lambda items, function: counted(accumulate(items, function)))
    assert matches(pattern, LONG) is reference(pattern, LONG)
    parts, words = len(pattern.split(".")), len(LONG.split("."))
    assert parts <= steps <= parts * (words + 1)


@pytest.mark.parametrize("pattern", WORST)
def test_the_regular_expression_does_not_backtrack(pattern):
    """No group that captures, no back reference, no look-around, nothing repeated in what is repeated but one word."""
    regex = compiled(pattern).regex
    assert len(regex) <= 12 * len(pattern)
    plain = regex.replace(r"(?:\.[^.]+)*", "").replace(r"\.[^.]+", "")
    assert re.fullmatch(r"\^(\\\.[A-Za-z0-9_-]+)*\$", plain)
    assert r")*(?:" not in regex  # of two "#" in a row one does


@pytest.mark.django_db
def test_worst_case_patterns_finish_in_postgresql_too():
    published = [LONG, LONG[:-1] + "b", ".".join(["a", "b"] * 64)[:255], "a" * 255]
    assert routed(WORST, published) == {(p, t) for p in WORST for t in published if reference(p, t)}


# --- refusals -----------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        ("", "is empty"),
        (".", "has an empty word"),
        ("orders.", "has an empty word"),
        (".orders", "has an empty word"),
        ("a..b", "has an empty word"),
        ("a b", "contains the invalid word 'a b'"),
        ("orders. paid", "contains the invalid word ' paid'"),
        ("orders.created\n", r"contains the invalid word 'created\\n'"),
        ("orders/created", "contains the invalid word 'orders/created'"),
        ("orders.ord*", r"contains the invalid word 'ord\*'"),
        ("orders.#x", "contains the invalid word '#x'"),
        ("orders.**", r"contains the invalid word '\*\*'"),
        ("bücher", r"contains the invalid word 'b\\xfccher'"),
        ("orders.٣", r"contains the invalid word '\\u0663'"),
        ("a\x00b", r"contains the invalid word 'a\\x00b'"),
        ("a.\udc80", r"contains the invalid word '\\udc80'"),
        ("x" * 256, "is longer than 255 characters"),
        ("x." * 128 + "x", "is longer than 255 characters"),
        ("é" * 5000, "is longer than 255 characters"),
    ],
)
def test_invalid_topics_and_patterns_are_refused_with_a_clear_error(text, sentence):
    for check, name in ((check_topic, "The topic "), (compiled, "The pattern ")):
        with pytest.raises(InvalidTopic, match=sentence) as caught:
            check(text)
        assert str(caught.value).startswith(name)
        assert str(caught.value).isascii()
        assert len(str(caught.value)) < 400


@pytest.mark.parametrize("topic", ["*", "#", "orders.*", "orders.#", "a.*.b"])
def test_a_topic_has_no_wildcards(topic):
    with pytest.raises(InvalidTopic, match="ASCII"):
        check_topic(topic)
    compiled(topic)


@pytest.mark.parametrize("value", [None, 1, b"orders", ["orders"], {"orders"}, ("orders", "paid"), object(), print])
def test_a_topic_or_pattern_must_be_a_string(value):
    for check, what in ((check_topic, "topic must be a string"), (compiled, "A topic pattern must be a string")):
        with pytest.raises(InvalidTopic, match=f"{what}, got {type(value).__name__}"):
            check(value)


def test_the_longest_topic_and_pattern_are_accepted():
    assert check_topic("x" * 255) == "x" * 255
    assert compiled("#." + "x" * 253).suffix == "x" * 253
    assert check_topic(LONG) == LONG


class Topic(enum.StrEnum):
    PAID = "orders.paid"


class OldTopic(str, enum.Enum):  # noqa: UP042
    PAID = "orders.paid"


@pytest.mark.parametrize("member", [Topic.PAID, OldTopic.PAID])
@pytest.mark.usefixtures("nobody_subscribed")
def test_a_string_enum_member_is_used_as_its_value(member):
    """Log lines would show its name, and a cache hand out one for the other: they are equal."""
    topics._compiled.cache_clear()
    assert type(check_topic(member)) is type(compiled(member).text) is str
    subscriptions.declare([a_handler("nowhere.paid", member, "else")])
    assert publish_many([(member, 1), ("orders.paid", 2), (member, 3)]) == [1, 1, 1]
    assert set(Message.objects.filter(task="nowhere.paid").values_list("topic", flat=True)) == {"orders.paid"}


def test_a_refused_value_is_not_cached():
    """A mistake that makes topics out of documents must not fill the memory with them."""
    topics._word_problem.cache_clear()
    for size in (256, 100_000):
        with pytest.raises(InvalidTopic):
            check_topic("x" * size)
    assert topics._word_problem.cache_info().currsize == 0
