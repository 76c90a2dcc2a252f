"""The breaker rule: `CircuitBreaker` as a task declares it, and `BoundBreaker` as a job stores it."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta
from typing import Any, Final, Self

from django.utils.translation import gettext_lazy as _
from django.utils.translation import ngettext

from django_pgbus.exceptions import GiveUp
from django_pgbus.storage.jobs.constraints import Bound, Chore, Formats, Texts
from django_pgbus.tasks.policy import ExceptionClasses
from django_pgbus.tasks.rules import Key, Rule, count_problem, per_tenant_problem
from django_pgbus.utils.durations import as_seconds
from django_pgbus.utils.reprs import short_repr

MAX_AFTER: Final = 10_000
FIRST_WAIT_SECONDS: Final = 1.0
MAX_WAIT_SECONDS: Final = 86_400
# A job gets uncounted retries until the waits after its own failures add up to this many times `at_most`.
EXCUSED_WAITS: Final = 12


@dataclass(frozen=True, slots=True, kw_only=True)
class CircuitBreaker(Rule):
    """
    A circuit breaker: the jobs of a key wait while the service that they call is down, and one at a time tests it.

    on: the exception class, or a tuple of them, that shows that the service is down.
    key: a string, or a function that builds one from the task's arguments, as the worker will receive them. A function
        is called once, when the job is enqueued. With None, all jobs of the task share one key.
    after: how many consecutive failures open the breaker, at least 1.
    at_most: the longest wait between two tests, in seconds or as a timedelta.
    per_tenant: whether each tenant of django-tenants has its own breakers. Tenants share them unless this is True. With
        django-tenants, a breaker that has a key function must give True or False.
    """

    option = "breaker"
    decorator = "circuit_breaker"
    example = "CircuitBreaker(on=ConnectionError)"
    phrase = "has a circuit breaker"
    applies_to_older_jobs = True  # The breaker also applies to jobs that were enqueued before a deploy added it.

    on: ExceptionClasses
    key: Key | None = None
    after: int = 5
    at_most: float | timedelta = 300
    per_tenant: bool | None = None

    @property
    def is_per_tenant(self) -> bool:
        """Return whether each tenant has its own keys."""
        return bool(self.per_tenant)

    @property
    def longest_wait(self) -> float:
        """The cap in seconds on a wait that no TryLater has set, and on the time for which a probe holds up other probes."""
        return self.at_most.total_seconds() if isinstance(self.at_most, timedelta) else float(self.at_most)

    def matches(self, error: BaseException) -> bool:
        """Return whether `error`, or any member of an exception group, shows that the service is down."""
        if isinstance(error, BaseExceptionGroup) and any(map(self.matches, error.exceptions)):
            return True
        return isinstance(error, self.on) and not isinstance(error, GiveUp)

    def problem(self) -> str | None:
        """Return why the terms are invalid, or None."""
        classes = self.on if isinstance(self.on, tuple) else (self.on,)
        if not (classes and all(isinstance(kind, type) and issubclass(kind, BaseException) for kind in classes)):
            return (
                f"on must be an exception class or a tuple of them, as in on=ConnectionError, got {short_repr(self.on)}"
            )
        if not FIRST_WAIT_SECONDS <= (as_seconds(self.at_most) or 0) <= MAX_WAIT_SECONDS:
            return f"at_most must be from 1 second to 1 day, as a number or a timedelta, got {short_repr(self.at_most)}"
        return count_problem("after", self.after, MAX_AFTER) or per_tenant_problem(self.per_tenant)

    def bind(self, key: str, name: str) -> BoundBreaker:
        """Return the rule as it is stored with a job."""
        return BoundBreaker(key=key, name=name, after=self.after, at_most=self.longest_wait)


@dataclass(frozen=True, slots=True, kw_only=True)
class BoundBreaker(Bound):
    """
    The breaker key of one job, with the task's `after` and `at_most` at the time of the enqueue.

    The stored values are for display. A worker applies them only if its own code is too old to declare the breaker.
    """

    option = "breaker"
    waits_for = "breaker"
    requires = frozenset({"breaker"})  # A worker whose django-pgbus has no breakers must not run the job.
    texts = Texts(
        title=_("Circuit breaker"),
        state=_("waiting for its circuit breaker"),
        reason=_("The circuit breaker of this job's key is open. One job at a time tests whether the service is back."),
        before_key=_("Waiting for the circuit breaker of the key"),
    )

    after: int
    at_most: float

    @classmethod
    def parse(cls, key: str, name: str, terms: dict[str, Any]) -> Self | None:
        """Return the stored rule, or None if it is invalid."""
        match terms:
            case {"after": after, "at_most": at_most}:
                # A job does not store `on`, so any exception class serves to validate the other terms.
                if not CircuitBreaker(on=OSError, after=after, at_most=at_most).problem():
                    return cls(key=key, name=name, after=after, at_most=at_most)
        return None

    @property
    def chore(self) -> Chore:
        """Return the chore of resetting the count of failures."""
        return Chore.BREAKER

    def describe(self, formats: Formats) -> str:
        """Return the terms in the user's language."""
        return ngettext(
            "opens after %(number)s failure, waits up to %(period)s",
            "opens after %(number)s failures, waits up to %(period)s",
            self.after,
        ) % {"number": formats.number(self.after), "period": formats.period(self.at_most)}

    def redeclared(self, rule: CircuitBreaker | None) -> BoundBreaker | None:
        """Return this key with the terms that the task declares now, or None if the task has lost its breaker."""
        return rule.bind(self.key, self.name) if rule else None
