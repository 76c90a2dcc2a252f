"""
The constraints of one job: its uniqueness key, its limits, and whether it runs an idempotent event handler.

They are computed once, at enqueue, from the task's decorators and from the arguments as the worker will receive them.
They are stored as JSON in the job's `constraints` column, which is NULL for a job without constraints. The column also
lists the features that the job requires of its worker (see `queues/requirements.py`).
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Any, Literal

from django_pgbus.exceptions import InvalidKey
from django_pgbus.limits.concurrency.policy import DEFAULT_DURATION, Limit
from django_pgbus.limits.concurrency.policy import ON_CONFLICT as ON_LIMIT_CONFLICT
from django_pgbus.limits.concurrency.slots import DeclaredLimit
from django_pgbus.limits.rate import bound as rate_limits
from django_pgbus.limits.rate.bound import BoundRate
from django_pgbus.limits.rate.policy import Rate
from django_pgbus.limits.secret_keys import masked_key
from django_pgbus.limits.uniqueness.policy import ON_CONFLICT as ON_UNIQUE_CONFLICT
from django_pgbus.limits.uniqueness.policy import STRATEGIES, Unique
from django_pgbus.postgres.keys import key_problem, shown, stored
from django_pgbus.queues import requirements
from django_pgbus.tasks.compat import AnyTask
from django_pgbus.tasks.lookup import find_task
from django_pgbus.tasks.masking import secrets_of


@dataclass(frozen=True, slots=True, kw_only=True)
class BoundKey:
    """The uniqueness key of one job. `name` is the display name if the key is hashed or contains a secret, else empty."""

    key: str
    name: str
    strategy: str
    on_conflict: str


@dataclass(frozen=True, slots=True, kw_only=True)
class BoundLimit:
    """The concurrency key of one job, with the limit (`to`) and `duration` in seconds that were declared at enqueue."""

    key: str
    name: str
    to: int
    duration: float
    on_conflict: str

    @property
    def terms(self) -> DeclaredLimit:
        """Return the concurrency limit as it was declared when the job was enqueued."""
        return DeclaredLimit(name=self.name, to=self.to, duration=self.duration)


@dataclass(frozen=True, slots=True, kw_only=True)
class Constraints:
    """The constraints that are stored with one job."""

    unique: BoundKey | None = None
    limit: BoundLimit | None = None
    rate: BoundRate | None = None
    idempotent: bool = False  # True if the job runs an event handler that was declared with idempotent=True
    requires: frozenset[str] = frozenset()

    @property
    def needs_admission(self) -> bool:
        """Return True if the enqueue must check a uniqueness key or a limit (see `lifecycle.enter`)."""
        return self.unique is not None or self.limit is not None or self.rate is not None

    @property
    def while_executing(self) -> BoundKey | None:
        """Return the uniqueness key that a worker must acquire before it runs the job, or None."""
        return self.unique if self.unique and self.unique.strategy == "while_executing" else None

    @property
    def until_executed(self) -> BoundKey | None:
        """Return the uniqueness key that is acquired when the job is enqueued, or None."""
        return self.unique if self.unique and self.unique.strategy == "until_executed" else None

    def name_of(self, key: str) -> str:
        """Return the display name for one of the job's stored keys."""
        return next(
            (part.name for part in (self.unique, self.limit, self.rate) if part and part.key == key and part.name), key
        )

    def text(self) -> str | None:
        """Return the JSON to store with the job, or None if it has no constraints."""
        parts = {
            name: {field: getattr(part, field) for field in part.__slots__}
            for name, part in (("unique", self.unique), ("limit", self.limit), ("rate", self.rate))
            if part is not None
        }
        if self.idempotent:
            parts["idempotent"] = True  # type: ignore[assignment]
        if self.requires:
            return json.dumps([sorted(self.requires), parts])
        return json.dumps(parts) if parts else None


@lru_cache(maxsize=4096)
def read(text: str) -> Constraints:
    """
    Parse a job's stored constraints. Raise ValueError if they are invalid, or require a feature that this release lacks.

    Unknown fields are ignored: a newer release that writes one also requires a feature, unless ignoring it is safe.
    """
    parts, requires = json.loads(text), frozenset[str]()
    match parts:
        case [list(names), dict(parts)]:
            requires = frozenset(map(str, names))
            if missing := requires - requirements.SUPPORTED:
                raise ValueError(f"The job requires {', '.join(sorted(missing))}, which this pgbus lacks. Upgrade it.")
    if not isinstance(parts, dict):
        raise ValueError(f"The job's stored constraints must be a JSON object, got {type(parts).__name__}.")
    unique, limit = parts.get("unique"), parts.get("limit")
    return Constraints(
        unique=_parse_key(unique) if unique is not None else None,
        limit=_parse_limit(limit) if limit is not None else None,
        rate=rate_limits.parse(parts["rate"]) if parts.get("rate") is not None else None,
        idempotent=parts.get("idempotent") is True,
        requires=requires,
    )


def _parse_key(part: Any) -> BoundKey:
    match part:
        case {"key": str(key), "name": str(name), "strategy": str(strategy), "on_conflict": str(on_conflict)}:
            if key_problem(key) is None and strategy in STRATEGIES and on_conflict in ON_UNIQUE_CONFLICT:
                return BoundKey(key=key, name=name, strategy=strategy, on_conflict=on_conflict)
    raise ValueError("The job's stored uniqueness key has a missing or invalid field.")


def _parse_limit(part: Any) -> BoundLimit:
    match part:
        case {"key": str(key), "name": str(name), "to": int(to), "duration": int() | float() as duration, **rest}:
            on_conflict = rest.get("on_conflict")
            if key_problem(key) is None and 1 <= to < 2**31 and 0 < duration < 1e9 and on_conflict in ON_LIMIT_CONFLICT:
                return BoundLimit(key=key, name=name, to=to, duration=float(duration), on_conflict=str(on_conflict))
    raise ValueError("The job's stored concurrency limit has a missing or invalid field.")


def of(text: str | None) -> Constraints:
    """Parse a job's `constraints` column, which may be NULL. Raise ValueError if it is invalid."""
    return read(text) if text is not None else NO_CONSTRAINTS


NO_CONSTRAINTS = Constraints()


def readable(text: str | None) -> Constraints:
    """
    Parse a job's `constraints` column, treating an invalid value as no constraints.

    The worker detects the invalid value later, before it runs the job, and fails the attempt.
    """
    try:
        return of(text)
    except Exception:
        return NO_CONSTRAINTS


def declares_any(task: AnyTask) -> bool:
    """Return whether a task declares a uniqueness key, a concurrency limit or a rate limit."""
    return (
        getattr(task, "unique", None) is not None
        or getattr(task, "limit", None) is not None
        or getattr(task, "rate", None) is not None
    )


def bind(task: AnyTask, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Constraints:
    """Compute the constraints of one job from its JSON-decoded arguments. Raise InvalidKey if a key function fails."""
    unique: Unique | None = getattr(task, "unique", None)
    limit: Limit | None = getattr(task, "limit", None)
    bound = Constraints()
    secrets = secrets_of(task, args, kwargs) if getattr(task, "sensitive", ()) else []
    if unique is not None:
        key = _compute_key(task, "ensures_uniqueness", unique.key, args, kwargs)
        bound = replace(
            bound,
            unique=BoundKey(
                key=stored(key),
                name=_display_name(key, secrets),
                strategy=unique.strategy,
                on_conflict=unique.on_conflict,
            ),
        )
    if limit is not None:
        key = _compute_key(task, "limits_concurrency", limit.key, args, kwargs)
        bound = replace(
            bound,
            limit=BoundLimit(
                key=stored(key),
                name=_display_name(key, secrets),
                to=limit.to,
                duration=limit.seconds,
                on_conflict=limit.on_conflict,
            ),
        )
    rate: Rate | None = getattr(task, "rate", None)
    if rate is not None:
        key = _compute_key(task, "limits_rate", rate.key, args, kwargs)
        name = _display_name(key, secrets)
        bound = replace(
            bound, rate=BoundRate(key=stored(key), name=name, to=rate.to, per=rate.seconds, burst=rate.burst)
        )
    return bound


def _display_name(key: str, secrets: Sequence[Any]) -> str:
    """Return the display name of a key with secrets masked, or an empty string if the stored key can be shown as it is."""
    unmasked = shown(key) or key
    masked = masked_key(unmasked, secrets) if secrets else unmasked
    return shown(key) if masked == unmasked else masked


def _compute_key(
    task: AnyTask,
    decorator: Literal["debounce", "ensures_uniqueness", "limits_concurrency", "limits_rate"],
    function: Callable[..., str] | None,
    args: Sequence[Any],
    kwargs: Mapping[str, Any],
) -> str:
    """Call a key function with the job's arguments and validate the key. Without a function, use the task's path."""
    if function is None:
        return task.module_path
    try:
        key = function(*args, **kwargs)
    except Exception as error:
        raise InvalidKey(
            f"The key of {decorator} on {task.module_path} could not be computed ({type(error).__name__}). "
            "The key function must accept the task's arguments, which it receives after a round trip through JSON."
        ) from error
    if problem := key_problem(key):
        raise InvalidKey(
            f"The key computed by {decorator} on {task.module_path} {problem}. "
            f'The key function must return a non-empty string, as in key=lambda order_id: f"order-{{order_id}}".'
        )
    return key


FALLBACK_LIMIT = DeclaredLimit(name="", to=1, duration=DEFAULT_DURATION.total_seconds())


def limit_for_parked(path: str, constraints: str) -> DeclaredLimit:
    """
    Return the concurrency limit to apply to a job that is waiting for a slot.

    The limit that the task declares in this process takes precedence over the one stored with the job.

    - If the task cannot be imported here, use the stored limit. The job then fails with the import error when it runs.
    - If the task no longer declares a limit, return a `DeclaredLimit` that allows any number of jobs.
    - If the stored constraints are invalid, use a limit of 1. The job then fails its attempt instead of blocking
      others.
    """
    try:
        stored_constraints = read(constraints)
    except Exception:  # The `constraints` column is invalid, for example after a manual edit.
        return FALLBACK_LIMIT
    return (
        FALLBACK_LIMIT
        if stored_constraints.limit is None
        else _current_limit(path, stored_constraints, stored_constraints.limit)
    )


def _current_limit(path: str, stored_constraints: Constraints, limit: BoundLimit) -> DeclaredLimit:
    try:
        task = find_task(path)
    except KeyboardInterrupt:
        raise
    except BaseException:  # Importing runs the project's code, which may even raise SystemExit.
        return limit.terms
    declared: Limit | None = getattr(task, "limit", None)
    if declared is None:
        rest = replace(stored_constraints, limit=None).text()
        return DeclaredLimit(name="", to=None, duration=0.0, constraints=rest or "{}")
    return DeclaredLimit(name=limit.name, to=declared.to, duration=declared.seconds)


def as_declared_now(path: str, stored_constraints: Constraints) -> Constraints:
    """Return the constraints for re-enqueueing a dead letter: its original keys, with the task's current limit."""
    if stored_constraints.limit is None:
        return stored_constraints
    terms = _current_limit(path, stored_constraints, stored_constraints.limit)
    if terms.to is None:
        return replace(stored_constraints, limit=None)
    return replace(stored_constraints, limit=replace(stored_constraints.limit, to=terms.to, duration=terms.duration))
