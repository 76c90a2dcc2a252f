"""Admin pages and actions for objects that have no detail page, such as keys and consumer groups."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Any, ClassVar
from urllib.parse import urlencode

from django.contrib import messages
from django.contrib.admin.models import CHANGE, LogEntry
from django.core.exceptions import PermissionDenied
from django.db import transaction
from django.db.models import Model
from django.http import HttpRequest, HttpResponse, HttpResponseNotAllowed, HttpResponseRedirect, QueryDict
from django.urls import URLPattern

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import METHODS, SinglePageAdmin, with_statement_timeout
from django_pgbus.conf import database
from django_pgbus.postgres import retrying
from django_pgbus.reporting.job_status import Text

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

    def change(self, about: Model, apply: Callable[[], int], text: str | Callable[[int], str]) -> int:
        """
        Call `apply` and, if it changed anything, write a log entry in the same transaction. Return its result.

        `apply` returns how many things it changed. `text` may be a function of that number.
        """

        def transition() -> int:
            with transaction.atomic(using=database()):
                if done := apply():
                    self(about, text(done) if callable(text) else text)
                return done

        return retrying(transition)


class ObjectAction(ABC):
    """
    An admin action on an object that is identified by the query string, such as a key or a consumer group.

    The view calls `find` to load the object and `ask` to build the confirmation page. When that page is submitted, the
    view checks the form with `confirmed` and calls `carry_out`.
    """

    name: str
    permissions: tuple[str, ...]
    label: Text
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
        """Return a key to display on the confirmation page, if its title does not name the object."""
        return ""

    def template(self, found: Any) -> str:
        """Return the template name of the confirmation page."""
        return "confirm.html"


class ObjectActionAdmin(SinglePageAdmin):
    """A single admin page with a confirmation view per action. The query string identifies the action's object."""

    object_actions: ClassVar[tuple[ObjectAction, ...]] = ()

    def get_urls(self) -> list[URLPattern]:
        """Return the URLs of the page and its actions. Keys may contain any character, so they are not part of the path."""
        return super().get_urls() + [
            self.route(action.name, f"{action.name}/", partial(self._handle_action, action=action))
            for action in self.object_actions
        ]

    def may(self, request: HttpRequest, action: ObjectAction) -> bool:
        """Return whether the user has all permissions that the action requires, including the view permission."""
        return self.has_all(request, *action.permissions)

    def action_url(self, action: ObjectAction, **query: Any) -> str:
        """Return the URL of an action's confirmation page."""
        return f"{self.url(action.name)}?{urlencode(query)}"

    def home(self, request: HttpRequest) -> str:
        """Return the URL to redirect to after an action."""
        return self.url("changelist")

    @with_statement_timeout
    def _handle_action(self, request: HttpRequest, action: ObjectAction) -> HttpResponse:
        if not self.may(request, action):
            raise PermissionDenied
        if request.method not in METHODS:
            return HttpResponseNotAllowed(METHODS)
        found = action.find(request.GET)
        if found is None:
            self.message_user(request, str(action.gone), messages.WARNING)
        elif request.method == "POST" and action.confirmed(request.POST):
            for text, level in action.carry_out(found, request.POST, AdminLog(request.user)):
                self.message_user(request, text, level)
        else:
            context = {
                "crumb": action.label,
                "key": formatting.printable(action.key(found)),
                "back": self.home(request),
            }
            return self.page(request, action.template(found), {**context, **action.ask(found)})
        return HttpResponseRedirect(self.home(request))
