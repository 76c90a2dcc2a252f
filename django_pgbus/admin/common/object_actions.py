"""The base class of admin actions on objects that have no detail page, such as a key or a subscription."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, ClassVar

from django.contrib.admin.models import CHANGE, LogEntry
from django.db.models import Model
from django.http import QueryDict

from django_pgbus.diagnostics.job_status import Text

Told = tuple[str, int]  # a message, and its level


@dataclass(frozen=True, slots=True)
class Log:
    """Writes the admin's log for a person."""

    user: Any

    @property
    def by(self) -> str:
        """Return what the person is called."""
        return str(self.user.get_username())

    def __call__(self, about: Model, text: str) -> None:
        """Write one line about one thing."""
        LogEntry.objects.log_actions(self.user.pk, [about], CHANGE, text)


class KeyDecision(ABC):
    """
    One thing that may be done to a key.

    `find` returns what is shown and decided about, None if it is gone; `ask` what the confirmation says; `confirmed`
    whether a form comes from that confirmation; `carry_out` does it, logs it and yields what to tell.
    """

    name: ClassVar[str]
    permissions: ClassVar[tuple[str, ...]]
    label: ClassVar[Text]
    gone: ClassVar[Text]  # what is told where `find` finds nothing

    @abstractmethod
    def find(self, query: QueryDict) -> Any:
        """Return what is decided about, None if it is gone."""

    @abstractmethod
    def ask(self, found: Any) -> dict[str, Any]:
        """Return what the confirmation says."""

    @abstractmethod
    def carry_out(self, found: Any, form: QueryDict, log: Log) -> Iterator[Told]:
        """Do it, log it, and yield what to tell."""

    def confirmed(self, form: QueryDict) -> bool:
        """Return whether a form comes from the confirmation."""
        return form.get("post") == "yes"

    def key(self, found: Any) -> str:
        """Return the key that the confirmation shows."""
        return str(found.name or found.key)

    def template(self, found: Any) -> str:
        """Return the page that asks."""
        return "confirm.html"
