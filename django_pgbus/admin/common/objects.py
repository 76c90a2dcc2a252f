"""Admin pages and actions for objects that have no detail page, such as keys and consumer groups."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, fields
from typing import Any, ClassVar
from urllib.parse import urlencode

from django.contrib import messages
from django.contrib.admin.models import CHANGE, DELETION, LogEntry
from django.core.exceptions import PermissionDenied
from django.db.models import Model
from django.http import HttpRequest, HttpResponse, HttpResponseNotAllowed, HttpResponseRedirect
from django.utils.translation import gettext

from django_pgbus.actions.base import Action, Confirmation, Data, Operator, RefusedError, Result
from django_pgbus.admin.common.base import METHODS, PgbusAdmin, SinglePageAdmin, with_statement_timeout
from django_pgbus.reprs import escaped


class Logged:
    """Stands for a row in `log_actions()`. The site's index shows the logged name without escaping control characters."""

    def __init__(self, row: Model) -> None:
        self._meta, self.pk, self._name = row._meta, row.pk, escaped(str(row))

    def __str__(self) -> str:
        return self._name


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
        rows: Any = [Logged(about)]
        LogEntry.objects.log_actions(self.user.pk, rows, DELETION if deleted else CHANGE, text)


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
        if outcome.parked and not admin.has_all(request, "pgbus.view_blockedexecution"):
            context["parked"] = None
        if outcome.cancel_instead and isinstance(admin, ObjectActionAdmin):
            context["instead"] = admin.cancel_links(request, outcome.cancel_instead)
        return admin.page(request, outcome.template, context)
    admin.message_user(request, str(outcome.text), messages.SUCCESS if outcome.changed else messages.WARNING)
    for note in outcome.notes:
        admin.message_user(request, str(note), messages.WARNING)
    return HttpResponseRedirect(then(outcome.document) if then else back)


class ObjectActionAdmin(SinglePageAdmin):
    """A single admin page with a confirmation view per action. The query string identifies the action's object."""

    object_actions: ClassVar[tuple[Action, ...]] = ()

    def get_action_names(self) -> list[str]:
        """Return the names of `object_actions`."""
        return [action.name for action in self.object_actions]

    def may(self, request: HttpRequest, action: Action) -> bool:
        """Return whether the user has all permissions that the action requires, including the view permission."""
        return self.has_all(request, *action.permissions)

    def action_url(self, action: Action, **query: Any) -> str:
        """Return the URL of an action's confirmation page."""
        return f"{self.url(action.name)}?{urlencode(query)}"

    def cancel_links(self, request: HttpRequest, ids: Sequence[int]) -> list[dict[str, Any]]:
        """Return links to the confirmations that cancel these jobs. A page whose actions offer that overrides this."""
        return []

    def home(self, request: HttpRequest) -> str:
        """Return the URL to redirect to after an action."""
        return self.url("changelist")

    def named_action_view(self, request: HttpRequest, name: str) -> HttpResponse:
        """Show or carry out the action of this name."""
        action = next(action for action in self.object_actions if action.name == name)
        return action_view(self, request, action, request.GET, self.home(request))
