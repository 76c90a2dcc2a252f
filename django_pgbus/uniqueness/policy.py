"""The uniqueness rule: `Unique` as a task declares it, and `BoundKey` as a job stores it."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any, Final, Literal, Self, get_args

from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.jobs.constraints import Bound, Constraints, Formats, Texts
from django_pgbus.tasks.rules import Key, Rule, choice_problem

Strategy = Literal["until_executed", "while_executing"]
OnConflict = Literal["reject", "discard", "log"]

STRATEGIES: Final[tuple[str, ...]] = get_args(Strategy)
ON_CONFLICT: Final[tuple[str, ...]] = get_args(OnConflict)


@dataclass(frozen=True, slots=True, kw_only=True)
class Unique(Rule):
    """
    A uniqueness rule: at most one job holds each key at a time.

    key: a string, or a function that builds one from the task's arguments, as the worker will receive them. A function
        is called once, when the job is enqueued. With None, all jobs of the task share one key, and the task must take no
        arguments.
    strategy: how long a job holds its key. "until_executed" holds the key from enqueue until the job ends.
        "while_executing" holds it only while the job runs.
    on_conflict: what happens to a second job with the same key. "reject" raises JobNotUnique, or makes the job wait if
        the strategy is "while_executing". "discard" drops the job. "log" drops the job and logs a message.
    """

    option = "unique"
    decorator = "ensures_uniqueness"
    example = 'Unique(key=lambda id: f"order-{id}")'
    needs_key_because = "jobs with different arguments would lock each other out"
    phrase = "is unique"
    may_reject = True
    is_per_tenant = True

    key: Key | None = None
    strategy: Strategy = "until_executed"
    on_conflict: OnConflict = "reject"

    def problem(self) -> str | None:
        """Return why the terms are invalid, or None."""
        return choice_problem("strategy", self.strategy, STRATEGIES) or choice_problem(
            "on_conflict", self.on_conflict, ON_CONFLICT
        )

    def bind(self, key: str, name: str) -> BoundKey:
        """Return the rule as it is stored with a job."""
        return BoundKey(key=key, name=name, strategy=self.strategy, on_conflict=self.on_conflict)

    @property
    def locks_at_enqueue(self) -> bool:
        """Return whether the enqueue takes the key."""
        return self.strategy == "until_executed"


@dataclass(frozen=True, slots=True, kw_only=True)
class BoundKey(Bound):
    """The uniqueness key of one job."""

    option = "unique"
    waits_for = "key"
    texts = Texts(
        title=_("uniqueness key"),
        state=_("waiting for its key"),
        reason=_(
            "A running job or a batch holds this job's uniqueness key. The job will run after the key is released."
        ),
        before_key=_("Waiting for the uniqueness key"),
    )
    is_exclusive = True

    strategy: str
    on_conflict: str

    @classmethod
    def parse(cls, key: str, name: str, terms: dict[str, Any]) -> Self | None:
        """Return the stored rule, or None if it is invalid."""
        if terms.get("strategy") in STRATEGIES and terms.get("on_conflict") in ON_CONFLICT:
            return cls(key=key, name=name, strategy=terms["strategy"], on_conflict=terms["on_conflict"])
        return None

    def describe(self, formats: Formats) -> str:
        """Return the terms in the user's language."""
        if self.is_held_from_enqueue:
            return gettext("at most one job with this key, from enqueueing until it has run")
        return gettext("at most one job with this key runs at a time")

    def without_rejection(self) -> Self:
        """Make the job wait for the key before each run."""
        return replace(self, strategy="while_executing", on_conflict="reject")

    @property
    def is_held_from_enqueue(self) -> bool:
        """Return whether the enqueue takes the key. Otherwise the worker takes it before each run."""
        return self.strategy == "until_executed"


def until_executed(constraints: Constraints) -> BoundKey | None:
    """Return the key that a job takes when it is enqueued, or None."""
    return key if (key := constraints.get(BoundKey)) and key.is_held_from_enqueue else None


def while_executing(constraints: Constraints) -> BoundKey | None:
    """Return the key that a worker must take before it runs a job, or None."""
    return key if (key := constraints.get(BoundKey)) and not key.is_held_from_enqueue else None
