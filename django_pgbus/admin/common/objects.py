"""Admin pages and actions for objects that have no detail page, such as keys and consumer groups."""

from __future__ import annotations

import re
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from dataclasses import dataclass, fields
from functools import partial
from typing import Any, ClassVar
from urllib.parse import urlencode

from django.contrib import messages
from django.contrib.admin.models import CHANGE, DELETION, LogEntry
from django.core.exceptions import PermissionDenied
from django.db.models import Model
from django.http import HttpRequest, HttpResponse, HttpResponseNotAllowed, HttpResponseRedirect, QueryDict
from django.urls import URLPattern
from django.utils.translation import gettext

from django_pgbus.actions.base import Action, Confirmation, Data, Operator, RefusedError, Result
from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import METHODS, PgbusAdmin, SinglePageAdmin, with_statement_timeout
from django_pgbus.reporting.job_status import Text

UserMessage = tuple[str, int]  # A message for the user, and its django.contrib.messages level.


@dataclass(frozen=True, slots=True)
class AdminLog(Operator):
    """Write admin log entries on behalf of a user."""

    user: Any

    @classmethod
    def of(cls, request: HttpRequest) -> AdminLog:
        """Return the log of the request's user."""
        return cls(request.user.get_username(), request.user)

    def __call__(self, about: Model, text: str, *, deleted: bool = False) -> None:
        """Write one log entry about the object."""
        LogEntry.objects.log_actions(self.user.pk, [about], DELETION if deleted else CHANGE, text)


def wrong_number(data: Data) -> str:
    """Return an error if the confirmation page asked for the number of jobs and the operator typed another, else ""."""
    shown, typed = data.get("number_shown"), re.sub(r"[\s,.+]", "", data.get("number_typed", ""))
    return "" if shown in {None, typed} else gettext("Nothing was changed: type the number of jobs to confirm.")


@with_statement_timeout
def action_view(
    admin: PgbusAdmin,
    request: HttpRequest,
    action: Action,
    query: Data,
    back: str,
    then: Callable[[Data], str] | None = None,
) -> HttpResponse:
    """
    Show the confirmation page of an action on the object that `query` names, or carry it out and go `back`.

    `then` takes the result's document, and returns another address to go to.
    """
    if not admin.has_all(request, *action.permissions):
        raise PermissionDenied
    if request.method not in METHODS:
        return HttpResponseNotAllowed(METHODS)
    posted = request.POST.dict() if request.POST.get("post") == "yes" and action.confirmed(request.POST) else None
    try:
        found = action.get(query)
        form, error = action.form(found, posted), wrong_number(posted or {})
        outcome: Result | Confirmation | None = None
        if posted is not None and not error and (form is None or form.is_valid()):
            try:
                outcome = action.carry_out(found, posted | (form.cleaned_data if form else {}), AdminLog.of(request))
            except RefusedError as refusal:
                if not (form and refusal.invalid):
                    raise
                error = str(refusal)  # Show the form again, so that the input is not lost.
        outcome = outcome or action.ask(found)
    except RefusedError as refusal:
        admin.message_user(request, str(refusal), messages.ERROR if refusal.failed else messages.WARNING)
        return HttpResponseRedirect(back)
    if isinstance(outcome, Confirmation):
        context = {field.name: getattr(outcome, field.name) for field in fields(outcome)}
        context |= {"crumb": action.label, "back": back, "form": form, "error": error, **outcome.context}
        return admin.page(request, outcome.template, context)
    admin.message_user(request, str(outcome.text), messages.SUCCESS if outcome.changed else messages.WARNING)
    for note in outcome.notes:
        admin.message_user(request, str(note), messages.WARNING)
    return HttpResponseRedirect(then(outcome.document) if then else back)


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

    object_actions: ClassVar[tuple[Action | ObjectAction, ...]] = ()

    def get_urls(self) -> list[URLPattern]:
        """Return the URLs of the page and its actions. Keys may contain any character, so they are not part of the path."""
        return super().get_urls() + [
            self.route(action.name, f"{action.name}/", partial(self._handle_action, action=action))
            for action in self.object_actions
        ]

    def may(self, request: HttpRequest, action: Action | ObjectAction) -> bool:
        """Return whether the user has all permissions that the action requires, including the view permission."""
        return self.has_all(request, *action.permissions)

    def action_url(self, action: Action | ObjectAction, **query: Any) -> str:
        """Return the URL of an action's confirmation page."""
        return f"{self.url(action.name)}?{urlencode(query)}"

    def home(self, request: HttpRequest) -> str:
        """Return the URL to redirect to after an action."""
        return self.url("changelist")

    def _handle_action(self, request: HttpRequest, action: Action | ObjectAction) -> HttpResponse:
        if isinstance(action, Action):
            return action_view(self, request, action, request.GET, self.home(request))
        return self._handle_object_action(request, action)

    @with_statement_timeout
    def _handle_object_action(self, request: HttpRequest, action: ObjectAction) -> HttpResponse:
        if not self.may(request, action):
            raise PermissionDenied
        if request.method not in METHODS:
            return HttpResponseNotAllowed(METHODS)
        found = action.find(request.GET)
        if found is None:
            self.message_user(request, str(action.gone), messages.WARNING)
        elif request.method == "POST" and action.confirmed(request.POST):
            for text, level in action.carry_out(found, request.POST, AdminLog.of(request)):
                self.message_user(request, text, level)
        else:
            context = {
                "crumb": action.label,
                "key": formatting.printable(action.key(found)),
                "back": self.home(request),
            }
            return self.page(request, action.template(found), {**context, **action.ask(found)})
        return HttpResponseRedirect(self.home(request))
