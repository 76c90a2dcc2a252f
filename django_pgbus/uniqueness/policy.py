"""
The uniqueness rule: `Unique` as a task declares it, and `BoundKey` as a job stores it.

"keep_last" is stored as "reject" with the field `unstarted_delivery`. `limits/newest/` replaces such jobs.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import Any, Final, Literal, get_args

from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.compat import AnyTask
from django_pgbus.storage.jobs.constraints import Bound, Chore, Constraints, Formats, Texts
from django_pgbus.storage.postgres.keys import stored
from django_pgbus.tasks import tenant_keys
from django_pgbus.tasks.rules import Key, Rule, choice_problem
from django_pgbus.uniqueness import without_tenant

Strategy = Literal["until_executed", "while_executing"]
OnConflict = Literal["reject", "discard", "log", "keep_last"]

STRATEGIES: Final[tuple[str, ...]] = get_args(Strategy)
# The values that a job stores and that a batch accepts. "keep_last" is missing because a job stores it as "reject".
ON_CONFLICT: Final = ("reject", "discard", "log")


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
        "keep_last" requires "while_executing": the job replaces the older waiting jobs of its task, including one that
        waits for a retry, and no older job runs after it.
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
        """Return the reason for the InvalidTask that `validate()` raises, or None if the arguments are valid."""
        if problem := choice_problem("strategy", self.strategy, STRATEGIES):
            return problem
        if self.on_conflict == "keep_last" and self.strategy != "while_executing":
            return f'on_conflict="keep_last" requires strategy="while_executing", got {self.strategy!r}'
        return choice_problem("on_conflict", self.on_conflict, get_args(OnConflict))

    def conflict(self, task: AnyTask) -> str | None:
        """Return the reason for an InvalidTask if the task's other options rule this one out, or else None."""
        limit = getattr(task, "limit", None)
        # "keep_last" promises that the newest call runs, but a concurrency limit that does not block can refuse that call.
        if self.on_conflict == "keep_last" and isinstance(limit, Rule) and limit.may_reject:
            return (
                f'has on_conflict="keep_last", but the task {limit.phrase}, so the last call could be lost. '
                'Give the limit on_conflict="block"'
            )
        return None

    def bind(self, key: str, name: str) -> BoundKey:
        """Return the rule to store with one job. `name` is what operators see of a hashed or secret key, or else ""."""
        if self.on_conflict == "keep_last":
            return BoundKey(key=key, name=name, strategy=self.strategy, on_conflict="reject", unstarted_delivery=0)
        return BoundKey(key=key, name=name, strategy=self.strategy, on_conflict=self.on_conflict)

    def bind_call(self, key: str, name: str) -> BoundKey:
        """Return the rule to store with one job. With tenants, a key that the enqueue takes also records its owner."""
        bound = self.bind(stored(key), name)
        if self.locks_at_enqueue and (owner := tenant_keys.owner(tenant_keys.tenant_of_keys())):
            return replace(bound, tenant=owner, key_without_tenant=without_tenant.key_to_check(key))
        return bound

    @property
    def locks_at_enqueue(self) -> bool:
        """Return whether the enqueue takes the key, which then stays locked until the caller's transaction ends."""
        return self.strategy == "until_executed"


@dataclass(frozen=True, slots=True, kw_only=True)
class BoundKey(Bound):
    """The uniqueness key of one job."""

    option = "unique"
    prevents_overlap = True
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
    # None unless the task has "keep_last". The number is unused, but the field is the only stored mark of that rule.
    unstarted_delivery: int | None = None
    tenant: str | None = None  # the schema that owns an "until_executed" key
    # The key without its tenant's prefix. The enqueue also checks that no job holds this for all tenants.
    key_without_tenant: str | None = field(default=None, compare=False, repr=False)

    @property
    def drops_at_claim(self) -> bool:
        """Return whether the job is discarded if another holds its key when a worker claims it."""
        return self.strategy == "while_executing" and self.on_conflict != "reject"

    def terms(self) -> dict[str, Any]:
        """Return the fields to store. Only the enqueue needs `key_without_tenant`."""
        terms = Bound.terms(self)
        terms.pop("key_without_tenant", None)
        return terms

    @classmethod
    def parse(cls, key: str, name: str, terms: dict[str, Any]) -> BoundKey | None:
        """Build the rule from `terms`, its fields as stored in a job's JSON. Return None if they are invalid."""
        match terms:
            case {"strategy": "while_executing", "on_conflict": "reject", "unstarted_delivery": int(number)}:
                return cls(
                    key=key, name=name, strategy="while_executing", on_conflict="reject", unstarted_delivery=number
                )
        if terms.get("strategy") in STRATEGIES and terms.get("on_conflict") in ON_CONFLICT:
            tenant = terms.get("tenant")
            return cls(key=key, name=name, strategy=terms["strategy"], on_conflict=terms["on_conflict"], tenant=tenant)
        return None

    @property
    def chore(self) -> Chore:
        """Return the chore of freeing the key."""
        return Chore.KEY if self.is_held_from_enqueue else Chore.RUN_KEY

    def describe(self, formats: Formats) -> str:
        """Return the translated text that a job's page in the admin shows for the rule."""
        if self.is_held_from_enqueue:
            return gettext("at most one job with this key, from enqueueing until it has run")
        return gettext("at most one job with this key runs at a time")

    def without_rejection(self) -> BoundKey:
        """Make the job wait for the key before each run, without being dropped or replaced."""
        # With "while_executing", "reject" refuses only to start the job while the key is held, so the job waits.
        return BoundKey(key=self.key, name=self.name, strategy="while_executing", on_conflict="reject")

    @property
    def is_held_from_enqueue(self) -> bool:
        """Return whether the enqueue takes the key. Otherwise the worker takes it before each run."""
        return self.strategy == "until_executed"


def keeping_last(constraints: Constraints) -> BoundKey | None:
    """Return the key of a job with `on_conflict="keep_last"`, or None."""
    return key if (key := constraints.get(BoundKey)) and key.unstarted_delivery is not None else None


def until_executed(constraints: Constraints) -> BoundKey | None:
    """Return the key that a job takes when it is enqueued, or None."""
    return key if (key := constraints.get(BoundKey)) and key.is_held_from_enqueue else None


def while_executing(constraints: Constraints) -> BoundKey | None:
    """Return the key that a worker must take before it runs a job, or None."""
    return key if (key := constraints.get(BoundKey)) and not key.is_held_from_enqueue else None
