"""
The entries of `sensitive` that name workflow steps: "step:charge", "step:card-*" for a prefix, or "step:*" for all.

The prefix keeps them apart from argument names, which are checked against the function's parameters.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from django_pgbus.checkpoints.store import DONE, Checkpoint
from django_pgbus.tasks.payload import decode_result

PREFIX: Final = "step:"


@dataclass(frozen=True, slots=True)
class SensitiveSteps:
    """The steps whose values a task declares sensitive, by exact name and by the start of the name."""

    names: tuple[str, ...]
    prefixes: tuple[str, ...]

    @classmethod
    def of(cls, sensitive: Iterable[str]) -> SensitiveSteps:
        """Read the entries of a task's `sensitive` option."""
        patterns = [entry.removeprefix(PREFIX) for entry in sensitive if entry.startswith(PREFIX)]
        return cls(
            tuple(one for one in patterns if not one.endswith("*")),
            tuple(one[:-1] for one in patterns if one.endswith("*")),
        )

    def __bool__(self) -> bool:
        return bool(self.names or self.prefixes)

    def __contains__(self, name: str) -> bool:
        return name in self.names or name.startswith(self.prefixes)

    def values_in(self, steps: Mapping[str, Checkpoint]) -> list[Any]:
        """Return the values of the finished sensitive steps. Other threads of the job may add to `steps` meanwhile."""
        return [decode_result(step.value) for step in list(steps.values()) if step.state == DONE and step.name in self]
