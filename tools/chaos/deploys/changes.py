"""
Draw what a deploy changes. One deploy adds, removes, renames and alters a declaration of every kind.

The kinds are tasks, handlers, consumer groups, schedules, concurrency limits, ordered limits, rate limits and breakers.
It also adds, alters and removes the shares of a task's limit and of a handler's. The kind `vendor` does not change:
it is two tasks on one key, with shares and a breaker that opens only briefly.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from random import Random
from typing import Final

OLD, NEW = "old", "new"  # the two releases of the generated project
APART: Final = "apart"  # a queue that the old worker stops serving when it restarts
TOPICS: Final = ("first", "second")  # Each handler has its own two topics, and events are published to both.
RATE_PERIOD: Final = 0.2
CONTROL: Final = "task_keep"


@dataclass(frozen=True, kw_only=True)
class Code:
    """What one release declares for a subject. Each kind uses some of the fields."""

    renamed: bool = False  # whether the function has its second name
    alias: bool = False  # whether its first name still leads to it
    decorated: bool = False  # whether a wrapping decorator is above `@subscribe`
    named: bool = False  # whether the handler has a `name=`
    transactional: bool = False
    queue: str = "default"
    limit: int | None = None
    each: int | None = None  # the cap of a share, if the limit has shares
    ordered: bool = False
    rate: int | None = None  # starts in RATE_PERIOD
    breaker: int | None = None  # its `at_most`
    keyed: bool = False  # whether there is a key function
    topics: tuple[str, ...] = ()
    idempotent: bool = False
    start: str = "beginning"
    batched: bool = False
    routed: bool = False
    every: int = 1
    argument: str = "first"  # of a schedule's job


@dataclass(frozen=True)
class Subject:
    """One declaration before and after the deploy. It shares no name, key or topic with any other."""

    kind: str
    change: str
    old: Code | None
    new: Code | None
    paused: bool = False  # whether its default key is paused until the deploy is over

    @property
    def name(self) -> str:
        return f"{self.kind}_{self.change}"

    @property
    def is_enqueued(self) -> bool:
        return self.kind not in {"handler", "group", "schedule"}

    def code(self, release: str) -> Code | None:
        return self.old if release == OLD else self.new

    def function(self, release: str) -> str:
        return f"{self.name}_2" if self.code(release).renamed else self.name


def draw_subjects(random: Random) -> list[Subject]:
    """Return the changes of a deploy."""
    kinds = (_handlers, _groups, _schedules, _limits, _ordered, _rates, _breakers, _tasks)
    return [*_shares(), *(subject for kind in kinds for subject in kind(random))]


def _coin(random: Random) -> bool:
    return random.random() < 0.5


def _renamed(code: Code) -> Code:
    return replace(code, renamed=True, alias=True)


def _task(random: Random, **fields: object) -> Code:
    drawn = {"queue": random.choice(["default", APART]), "transactional": _coin(random), "keyed": _coin(random)}
    return Code(**drawn | fields)


def _tasks(random: Random) -> Iterator[Subject]:
    yield Subject("task", "add", None, _task(random, queue="default"))
    yield Subject("task", "remove", _task(random), None)
    yield Subject("task", "rename", code := _task(random), _renamed(code))
    yield Subject("task", "alter", _task(random, queue="default"), _task(random, queue=APART))
    yield Subject("task", "keep", Code(), Code())  # It is sent last, and shows that the workers have seen a round.


def _rule(random: Random, kind: str, field: str, values: list[int], **fixed: object) -> Iterator[Subject]:
    """Yield the changes of a task's rule, and of a task that has the rule."""

    def draw(**fields: object) -> Code:
        return _task(random, **{field: random.choice(values), **fixed, **fields})

    def without(code: Code) -> Code:
        return replace(code, **{field: None}, ordered=False)

    yield Subject(kind, "add", without(code := draw()), code)
    yield Subject(kind, "remove", code := draw(), without(code))
    yield Subject(kind, "rename", code := draw(keyed=False), _renamed(code))
    if len(values) > 1:
        before, after = random.sample(values, 2)
        yield Subject(kind, "alter", code := draw(**{field: before}), replace(code, **{field: after}))
    task_too = draw()
    yield (Subject(kind, "add_task", None, task_too) if _coin(random) else Subject(kind, "remove_task", task_too, None))


def _limits(random: Random) -> Iterator[Subject]:
    yield from _rule(random, "limit", "limit", [1, 2, 3])
    yield Subject("limit", "rename_paused", code := _task(random, limit=3, keyed=False), _renamed(code), paused=True)


def _shares() -> Iterator[Subject]:
    for kind, topics in (("limit", ()), ("handler", TOPICS[:1])):
        plain = Code(limit=2, topics=topics)
        shared = replace(plain, each=1)
        yield Subject(kind, "add_shares", plain, shared)
        yield Subject(kind, "remove_shares", shared, plain)
        yield Subject(kind, "alter_shares", replace(plain, each=2), shared)
    yield Subject("vendor", "keep", code := Code(limit=2, each=1, breaker=1, keyed=True), code)


def _ordered(random: Random) -> Iterator[Subject]:
    yield from _rule(random, "ordered", "limit", [1], ordered=True)
    code = _task(random, limit=1, ordered=_coin(random))
    yield Subject("ordered", "alter", code, replace(code, ordered=not code.ordered))


def _rates(random: Random) -> Iterator[Subject]:
    return _rule(random, "rate", "rate", [2, 3])


def _breakers(random: Random) -> Iterator[Subject]:
    return _rule(random, "breaker", "breaker", [1, 2])


def _handlers(random: Random) -> Iterator[Subject]:
    def draw(**fields: object) -> Code:
        return Code(**{"topics": TOPICS[:1], "idempotent": _coin(random), "transactional": _coin(random)} | fields)

    yield Subject("handler", "add", None, draw())
    yield Subject("handler", "remove", draw(), None)
    yield Subject("handler", "add_topic", code := draw(), replace(code, topics=TOPICS))
    yield Subject("handler", "remove_topic", code := draw(topics=TOPICS), replace(code, topics=TOPICS[1:]))
    yield Subject("handler", "alter", code := draw(), replace(code, queue=APART, idempotent=not code.idempotent))
    yield Subject("handler", "rename", code := draw(idempotent=True), _renamed(code))
    code = draw(decorated=True)
    yield Subject("handler", "rename_decorated", code, replace(_renamed(code), topics=TOPICS[: random.randint(1, 2)]))
    yield Subject("handler", "rename_named", code := draw(named=True), replace(code, renamed=True))
    yield Subject("handler", "add_name", code := draw(), replace(_renamed(code) if _coin(random) else code, named=True))


def _groups(random: Random) -> Iterator[Subject]:
    def draw(**fields: object) -> Code:
        style = random.choice([{}, {"keyed": True}, {"batched": True}, {"routed": True}])
        return Code(transactional=_coin(random) and "routed" not in style, **style, **fields)

    yield Subject("group", "add", None, draw())
    yield Subject("group", "add_at_end", None, draw(start="end"))
    yield Subject("group", "remove", draw(), None)
    yield Subject("group", "rename", code := draw(), replace(code, renamed=True, alias=code.routed))
    codes = [Code(transactional=_coin(random)), Code(routed=True)]
    yield Subject("group", "alter", *(codes[::-1] if _coin(random) else codes))


def _schedules(random: Random) -> Iterator[Subject]:
    yield Subject("schedule", "add", None, Code())
    yield Subject("schedule", "remove", Code(), None)
    yield Subject("schedule", "rename", Code(), _renamed(Code()))
    yield Subject("schedule", "alter", Code(), Code(argument="second", every=random.randint(1, 2)))
