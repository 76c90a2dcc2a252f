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

UserMessage = tuple[str, int]  # A message for the user, and its django.contrib.messages level.


@dataclass(frozen=True, slots=True)
class AdminLog:
    """Write admin log entries on behalf of a user."""

    user: Any

    @property
    def by(self) -> str:
        """Return the user's username."""
        return str(self.user.get_username())

    def __call__(self, about: Model, text: str) -> None:
        """Write one log entry about the object."""
        LogEntry.objects.log_actions(self.user.pk, [about], CHANGE, text)


class ObjectAction(ABC):
    """
    An admin action on an object that is identified by the query string, such as a key or a consumer group.

    The view calls `find` to load the object and `ask` to build the confirmation page. When that page is submitted, the
    view checks the form with `confirmed` and calls `carry_out`.
    """

    name: ClassVar[str]
    permissions: ClassVar[tuple[str, ...]]
    label: ClassVar[Text]
    gone: ClassVar[Text]  # The message shown when `find` returns None.

    @abstractmethod
    def find(self, query: QueryDict) -> Any:
        """Return the object to act on, or None if it no longer exists."""

    @abstractmethod
    def ask(self, found: Any) -> dict[str, Any]:
        """Return the template context of the confirmation page."""

    @abstractmethod
    def carry_out(self, found: Any, form: QueryDict, log: AdminLog) -> Iterator[UserMessage]:
        """Run the action, log it, and yield the messages for the user."""

    def confirmed(self, form: QueryDict) -> bool:
        """Return whether the form was submitted from the confirmation page."""
        return form.get("post") == "yes"

    def key(self, found: Any) -> str:
        """Return the key to display on the confirmation page."""
        return str(found.name or found.key)

    def template(self, found: Any) -> str:
        """Return the template name of the confirmation page."""
        return "confirm.html"
