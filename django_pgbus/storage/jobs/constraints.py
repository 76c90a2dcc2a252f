"""
The constraints of one job: the rules of its task, bound to the keys of its call.

They are computed at enqueue (see `tasks/rules.py`) and stored as JSON in the job's `constraints` column, which is NULL
for a job without constraints. The column also marks a job that must claim its event, describes the `on_failure` task,
and lists the features that the job requires of its worker (see `storage/queues/requirements.py`).

Each feature has a subclass of `Bound` for its rule as it is stored with one job. A job can outlive the release that
enqueued it, so its stored rule may differ from the one that its task declares now.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass, fields, replace
from enum import Flag, auto
from functools import cache, lru_cache
from typing import Any, ClassVar, NamedTuple, Protocol, Self, TypeVar

from django.utils.translation import gettext_lazy as _

from django_pgbus import features
from django_pgbus.storage.postgres.keys import key_problem
from django_pgbus.storage.queues import requirements


class Chore(Flag):
    """The things that a job's ending may have to do besides moving its row. `chores.py` works out a job's."""

    NONE = 0
    SLOT = auto()  # Free its concurrency slot.
    KEY = auto()  # Free the uniqueness key that it has held since its enqueue.
    RUN_KEY = auto()  # Free the key that its run has taken, as under "while_executing" or `debounce`.
    BREAKER = auto()  # Tell its circuit breaker.
    EVENT_CLAIM = auto()  # Complete or release the claim on its event.
    BATCH = auto()  # Count it in its batch.
    LINK = auto()  # Enqueue the next link of its chain, or its successor after restart().
    COMPENSATIONS = auto()  # Enqueue or forget the jobs that it has registered with on_cancel().
    REPORT = auto()  # Report its success to another system, such as Celery's result backend.
    CHILDREN = auto()  # Cancel its child jobs.
    NEXT_RUN = auto()  # Store its new payload, or what it waits for.
    UNKNOWN = auto()  # Every feature must look for itself.


class Formats(Protocol):
    """The functions with which a description formats its values."""

    def number(self, value: int, /) -> str:
        """Format a count."""

    def age(self, seconds: float, /) -> str:
        """Format a duration roughly."""

    def period(self, seconds: float, /) -> str:
        """Format a duration exactly."""


class Texts(NamedTuple):
    """The lazily translated texts with which the operator's tools show a rule."""

    title: Any  # the label of the job's key
    state: Any  # the state of a job that the rule has parked
    reason: Any  # a sentence that explains that state
    before_key: Any  # a short form of `reason`, which is displayed in front of the key


@dataclass(frozen=True, slots=True, kw_only=True)
class Bound:
    """
    A task's rule, such as a concurrency limit, bound to the key of one job. Its fields are stored with the job.

    A subclass adds fields for the settings that the task declared at enqueue. For example, the rule "two jobs at a time
    per account" is bound to one job with `key="account:7"` and `to=2`.

    A field that has its default is not stored, so a new field leaves the text of other jobs as it is. Never give a default
    to a field that a release has stored, and never change one.

    `name` is the display name if the key is hashed or contains a secret, and otherwise empty.
    """

    option: ClassVar[str]  # the rule's name in `task()` and in the stored JSON, such as "limit"
    texts: ClassVar[Texts]
    waits_for: ClassVar[str]  # the `waits_for` value of a job that this rule has parked
    is_exclusive: ClassVar[bool] = False  # whether the key is one that only one job or batch can hold
    prevents_overlap: ClassVar[bool] = False  # whether a run holds a slot or key that keeps other runs out
    requires: ClassVar[frozenset[str]] = frozenset()  # the features that a worker needs to enforce the rule

    key: str
    name: str

    @classmethod
    def parse(cls, key: str, name: str, terms: dict[str, Any]) -> Self | None:
        """Build the rule from `terms`, its fields as stored in a job's JSON. Return None if they are invalid."""
        raise NotImplementedError

    @property
    def chore(self) -> Chore:
        """Return what the rule leaves to do when the job succeeds."""
        return Chore.UNKNOWN

    @property
    def drops_at_claim(self) -> bool:
        """Return whether the job is discarded if another holds its key when a worker claims it."""
        return False

    def needs_short_waits(self, *, is_event: bool, is_step: bool) -> bool:
        """Return whether a failing job should reach its last attempt soon, because the rule holds up others until then."""
        return False

    def terms(self) -> dict[str, Any]:
        """Return the fields to store, in the order of their definition. A field that has its default is left out."""
        return {
            name: value
            for name, default in _defaults(type(self))  # type: ignore[arg-type]  # A class is hashable.
            if (value := getattr(self, name)) != default
        }

    def describe(self, formats: Formats) -> str:
        """Describe the rule in the user's language, such as "100 per 1 min"."""
        raise NotImplementedError

    def redeclared(self, rule: Any) -> Any:
        """
        Return this stored rule as updated by a deploy, or None if it no longer applies. By default, it stays as stored.

        `rule` is what the task declares now, or None if the task no longer has this option.
        """
        return self

    def without_rejection(self) -> Self | None:
        """
        Return a variant that makes a conflicting job wait instead of rejecting it, or None to leave the rule out.

        Say a worker enqueues the next link of a chain. No caller is there to handle a rejection. By default, a
        rule rejects no job, and so stays as it is.
        """
        return self

    def strictest(self, declared: Sequence[Self]) -> Self:
        """
        Return this rule with the strictest settings among `declared`, such as the lowest limit. By default, it is unchanged.

        `declared` has each running release's version of the rule. These can differ during a deploy.
        """
        return self

    def for_backlog(self) -> Bound | None:
        """
        Return the variant of this rule for a job that was enqueued before its task declared it, or None to leave it out.

        Such a job has already been accepted, so the rule may make it wait, but must not reject it.
        """
        return self.without_rejection()

    @property
    def label(self) -> str:
        """Return the key as it may be shown."""
        return self.name or self.key

    @property
    def is_held_from_enqueue(self) -> bool:
        """Return whether the job holds a uniqueness key from its enqueue on, and not only while it runs."""
        return False


@cache
def _defaults(kind: type[Bound]) -> list[tuple[str, Any]]:
    """Return the name and default of each field. Every enqueue needs them, and `fields()` is slow."""
    return [(field.name, field.default) for field in fields(kind)]


class FailureTask(NamedTuple):
    """The job to enqueue if a job ends without success. It gets the arguments and the context of that job."""

    task: str
    queue: str
    priority: int
    backend: str
    due_in: float  # the job's delay in seconds
    options: dict[str, Any]  # the options to store in its payload; see storage/formats/document.py
    constraints: str | None  # the JSON of its own constraints


B = TypeVar("B", bound=Bound)
# A cancelled job that is still running gives its uniqueness key up to a new job. Until the cancelled job stops, it holds a
# placeholder key with this prefix instead.
STOPPING_PREFIX = "pgbus-stopping:"


@dataclass(frozen=True, slots=True, kw_only=True)
class Constraints:
    """The constraints that are stored with one job."""

    rules: tuple[Bound, ...] = ()
    idempotent: bool = False  # True if the job runs an event handler that was declared with idempotent=True
    # Set if the publisher gave the event's id and the handler is not idempotent. See `events/digests.py`. A worker that does
    # not know this field runs the job without a claim, which may repeat an event but loses none.
    event_digest: str = ""
    requires: frozenset[str] = frozenset()  # the features that a worker needs in order to run the job
    on_failure: FailureTask | None = None
    # True once the job was parked during an outage of a service. A failure of its last attempt may then be excused.
    parked_in_outage: bool = False

    def get(self, kind: type[B]) -> B | None:
        """Return the job's rule of this class, if it has one."""
        for rule in self.rules:
            if isinstance(rule, kind):
                return rule
        return None

    def changed(self, change: Callable[[Bound], Bound | None]) -> Constraints:
        """Return a copy with each rule replaced by the result of `change`, or left out if that is None."""
        results = [change(rule) for rule in self.rules]
        return replace(self, rules=tuple(rule for rule in results if rule))

    def requiring(self, feature: str) -> Constraints:
        """Return a copy that also requires this feature."""
        return replace(self, requires=self.requires | {feature})

    @property
    def claims_event(self) -> bool:
        """Return whether the job must claim its event before it runs, so that a duplicate is skipped."""
        return self.idempotent or bool(self.event_digest)

    @property
    def exclusive(self) -> Bound | None:
        """Return the rule whose key no other job or batch can hold at the same time, if the job has one."""
        return next((rule for rule in self.rules if rule.is_exclusive), None)

    def name_of(self, key: str) -> str:
        """Return the display name for one of the job's stored keys."""
        # A stopping key is a hash that a cancelled job holds in place of its uniqueness key. Show the uniqueness key.
        if key.startswith(STOPPING_PREFIX) and self.exclusive:
            return self.exclusive.label

        for rule in self.rules:
            if rule.key == key and rule.name:
                return rule.name
        return key

    def text(self) -> str | None:
        """
        Return the JSON to store with the job, or None if it has no constraints.

        It has one of two forms, depending on whether the job requires features of its worker:

            {"limit": {"key": "account:7", ...}}
            [["ordered"], {"limit": {"key": "account:7", ...}}]
        """
        document: dict[str, Any] = {rule.option: rule.terms() for rule in self.rules}
        if self.idempotent:
            document["idempotent"] = True
        if self.event_digest:
            document["event_digest"] = self.event_digest
        if self.parked_in_outage:
            document["parked_in_outage"] = True

        requires = self.requires.union(*(rule.requires for rule in self.rules))
        if self.on_failure:
            document["on_failure"] = self.on_failure._asdict()
            # `HAS_FAILURE_TASK` searches for this flag.
            document["on_failure_pending"] = True
            requires |= {requirements.ON_FAILURE}

        # SQL searches this JSON as text, so keep the default spacing of `json.dumps()`. `PARK` and the conditions in
        # `storage/queues/fragments.py` depend on it. `NEWEST_KEY` also needs each rule to begin with "key" and then "name",
        # which is the order of the fields of `Bound`.
        if requires:
            return json.dumps([sorted(requires), document])
        return json.dumps(document) if document else None


NO_CONSTRAINTS = Constraints()
# The texts for a job that is parked because its worker lacks something, and not because of a rule.
NEWER_WORKER = Texts(
    title="",
    state=_("waiting for a newer worker"),
    reason=_(
        "The job requires a feature that a worker of its queue lacks. It will run on a newer worker, and "
        "has used no attempt."
    ),
    before_key=_("Waiting for a newer worker with the queue and features"),
)


@cache
def kinds() -> tuple[type[Bound], ...]:
    """Return the classes of all stored rules. A feature lists its own as `STORED` in its `rules` module."""
    return tuple(kind for module in features.modules("rules") for kind in module.STORED)


def waits() -> list[str]:
    """Return every `waits_for` value that a parked job can have: one for each rule, and the one for a newer worker."""
    return [*(kind.waits_for for kind in kinds()), requirements.WAITS_FOR]


def texts_for(waits_for: str) -> Texts:
    """Return the texts for a parked job. If no rule here has its `waits_for` value, the job needs a newer worker."""
    return next((kind.texts for kind in kinds() if kind.waits_for == waits_for), NEWER_WORKER)


@lru_cache(maxsize=4096)
def read(text: str | None) -> Constraints:
    """
    Parse a job's `constraints` column. Raise ValueError if it is invalid or requires an unsupported feature.

    Unknown fields are ignored. If a newer version of django-pgbus adds a field that workers must not ignore, it also lists
    a required feature, which causes the ValueError here.
    """
    if text is None:
        return NO_CONSTRAINTS
    document = json.loads(text)

    # A job that requires features is stored as [required features, constraints]. Any other has only the constraints.
    requires: frozenset[str] = frozenset()
    match document:
        case [list(names), dict(inner)]:
            document = inner
            requires = frozenset(map(str, names))
            if missing := requires - requirements.supported():
                raise ValueError(f"The job requires {', '.join(sorted(missing))}, which this pgbus lacks. Upgrade it.")
    if not isinstance(document, dict):
        raise ValueError(f"The job's stored constraints must be a JSON object, got {type(document).__name__}.")

    on_failure = _parse_failure_task(document.get("on_failure"))
    if on_failure:
        requires -= {requirements.ON_FAILURE}  # `Constraints.text()` derives this feature from `on_failure`.

    rules = []
    for kind in kinds():
        stored_rule = document.get(kind.option)
        if stored_rule is not None:
            rules.append(_parse(kind, stored_rule))

    return Constraints(
        rules=tuple(rules),
        idempotent=document.get("idempotent") is True,
        event_digest=str(document.get("event_digest") or ""),
        requires=requires,
        on_failure=on_failure,
        parked_in_outage=document.get("parked_in_outage") is True,
    )


def _parse(kind: type[Bound], stored: Any) -> Bound:
    """Build a rule of the class `kind` from its stored JSON, or raise ValueError."""
    match stored:
        case {"key": str(key), "name": str(name)} if key_problem(key) is None:
            rule = kind.parse(key, name, stored)  # None if one of the rule's own fields is invalid
            if rule:
                return rule
    raise ValueError(f"The job's stored {kind.option!r} constraint has a missing or invalid field.")


def _parse_failure_task(stored: Any) -> FailureTask | None:
    """Build the job's `on_failure` task, if it has one, from its stored JSON, or raise ValueError."""
    match stored:
        case None:
            return None
        case {"task": str(), "queue": str(), "priority": int(), "backend": str(), "due_in": float(), "options": dict()}:
            # Take only the known fields, because a newer version may have stored more. `constraints` may be missing.
            return FailureTask(*(stored.get(name) for name in FailureTask._fields))
    raise ValueError("The job's stored 'on_failure' task has a missing or invalid field.")


def parse_or_empty(text: str | None) -> Constraints:
    """
    Parse a job's `constraints` column, treating an invalid value as no constraints.

    The worker detects the invalid value later, before it runs the job, and fails the attempt.
    """
    try:
        return read(text)
    except Exception:
        return NO_CONSTRAINTS
