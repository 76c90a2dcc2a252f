"""Remember the credentials that a running job has received, so that no stored value is searched for them twice."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import field
from typing import Any

from django_pgbus.storage.queues.run_state import LOCAL, RunState
from django_pgbus.tasks.masking import credentials_in, sensitive_items


class JobCredentials(RunState):
    """What one run knows about its credentials. Several threads of the job may use it."""

    # The stored properties of the job's batch, if the job has read them. They are searched only to mask a text.
    batch_properties: str = field(default="", metadata=LOCAL, repr=False)
    _in_errors: set[tuple[Any, str]] = field(default_factory=set, metadata=LOCAL, repr=False)
    _by_stored_value: dict[str, list[Any]] = field(default_factory=dict, metadata=LOCAL, repr=False)

    def add_error(self, error: BaseException) -> None:
        """Remember the credentials among the attributes of a step's error, because its message may quote them."""
        # Only strings count, since a ValidationError has its messages in a list under a name such as "password".
        self._in_errors.update([(name, value) for name, value in sensitive_items(vars(error)) if type(value) is str])

    def search(self, stored_values: Iterable[str], readable: Collection[str]) -> list[Any]:
        """Return the credentials in these payloads and step values, and those that the run has met elsewhere."""
        found: list[Any] = [value for name, value in list(self._in_errors) if name not in readable]
        for stored in (*stored_values, self.batch_properties):
            if stored not in self._by_stored_value:
                self._by_stored_value[stored] = credentials_in(stored, readable)
            found += self._by_stored_value[stored]
        return found
