"""
State that a module keeps about a claimed job, and how it crosses to and from a child of the process pool.

`Delivery` is public, and gets no new fields. If only the executor and the `Runnable` need a value, put it on `Invocation`
(`runtime/execution/runnable.py`). Otherwise declare a `RunState` in the module that uses it:

    class Uploads(RunState):
        count: int = field(default=0, metadata=TO_WORKER)

    Uploads.of(job).count += 1

A child starts with a copy of the job's `Delivery` and of each `RunState`, so their values must be picklable. A field's
direction says which later changes reach the other process. `worker/pools/child.py` needs no edit for a new field. A
field without a direction is an error, because it would work in a thread and silently fail in a child.

To give a child a value, declare it as `WITH_JOB` and set it before the job is sent, at the latest in `ChildGroup._begin()`.
`Executor.prepare()` already runs in the child.
"""

from __future__ import annotations

from dataclasses import dataclass, field, fields
from typing import Any, Final, NamedTuple, Protocol, Self, dataclass_transform

# The directions. Pass one as a field's `metadata`. Each key is the name of a field of `Directions`.

# The worker process sets the field before it sends the job, and the child only reads it.
WITH_JOB: Final = {"with_job": True}
# The worker process changes the field during the run, and soon sends the new value. Replace the value; do not mutate it.
TO_CHILD: Final = {"to_child": True}
# The run changes the field. The child soon sends the new value, so the worker process has it even if the child crashes.
TO_WORKER: Final = {"to_worker": True}
# TO_CHILD and TO_WORKER for a flag. Only True is sent, so neither process clears what the other has set. Combine the two
# with `|` if both processes set the flag.
FLAG_TO_CHILD: Final = {"flag_to_child": True}
FLAG_TO_WORKER: Final = {"flag_to_worker": True}
# The child sends the field once, with the outcome.
WITH_OUTCOME: Final = {"with_outcome": True}
# Like WITH_OUTCOME, for a large value. The value is sent only if the run has replaced it.
WITH_OUTCOME_IF_REPLACED: Final = {"with_outcome_if_replaced": True}
# The field cannot just be copied, so `worker/pools/child.py` has code for it.
OWN_MESSAGE: Final = {"own_message": True}
# Changes are never sent. A value that is set before the job is sent is still in the child's first copy.
LOCAL: Final = {"local": True}


class Directions(NamedTuple):
    """The names of a class's fields, by their direction."""

    with_job: tuple[str, ...]
    to_child: tuple[str, ...]
    to_worker: tuple[str, ...]
    flag_to_child: tuple[str, ...]
    flag_to_worker: tuple[str, ...]
    with_outcome: tuple[str, ...]
    with_outcome_if_replaced: tuple[str, ...]
    own_message: tuple[str, ...]
    local: tuple[str, ...]


# Which fields are sent to or from a child process, for `Delivery` and each subclass of `RunState`.
directions: Final[dict[type, Directions]] = {}


def register_directions(cls: type) -> None:
    """Add a dataclass to `directions`. Raise TypeError if one of its fields has no direction."""
    all_directions = Directions._fields

    for declared in fields(cls):
        has_direction = any(direction in declared.metadata for direction in all_directions)
        if not has_direction:
            raise TypeError(
                f"{cls.__name__}.{declared.name} must declare how it crosses to or from a child of the process pool, but "
                f"has no direction. Use field(metadata=...) with a direction from {__name__}, such as TO_WORKER or "
                "LOCAL."
            )

    # A field can have two directions, as a flag that both processes set does. It is then listed under both.
    names_by_direction = {}
    for direction in all_directions:
        names_by_direction[direction] = tuple(
            declared.name for declared in fields(cls) if direction in declared.metadata
        )
    directions[cls] = Directions(**names_by_direction)


class HasStates(Protocol):
    """A `Delivery`, as far as this module needs it. `message.py` imports this module, so it cannot be imported here."""

    states: dict[type, Any]  # {subclass of `RunState`: the job's instance of it}


@dataclass_transform(field_specifiers=(field,))
class RunState:
    """
    The base of dataclasses that have at most one instance for each `Delivery`. A field that is sent needs a default.

    The `Delivery` holds the instances. A weak dictionary keyed by job would be unsafe: its cleanup callbacks can run in a
    later job's thread, and Python ignores exceptions in them. That job's timeout exception could be lost there.
    """

    def __init_subclass__(cls) -> None:
        """Make each subclass a dataclass, so that it needs no decorator, and record the directions of its fields."""
        register_directions(dataclass(cls))

    @classmethod
    def of(cls, job: HasStates, **initial: Any) -> Self:
        """Return the job's instance, which is created from `initial` on first use. Thread-safe."""
        state: Self | None = job.states.get(cls)
        if state is not None:
            return state

        # Two threads may get here at once. `setdefault()` is atomic, so both receive the instance that was stored first.
        stored_first: Self = job.states.setdefault(cls, cls(**initial))
        return stored_first

    @classmethod
    def find(cls, job: HasStates) -> Self | None:
        """Return the job's instance, or None. Use this in code that runs for every job, since it creates nothing."""
        return job.states.get(cls)

    def attach_to(self, job: HasStates) -> None:
        """Make this the job's instance, in place of any earlier one."""
        job.states[type(self)] = self
