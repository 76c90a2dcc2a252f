"""The view of an action on one object, such as a key, and the base class of the pages that offer such actions."""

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
from django.forms import Form
from django.http import HttpRequest, HttpResponse, HttpResponseNotAllowed, HttpResponseRedirect
from django.utils.translation import gettext

from django_pgbus.admin.common.base import FORM_METHODS, PgbusAdmin, SinglePageAdmin, with_statement_timeout
from django_pgbus.admin.common.halts import halt_context
from django_pgbus.conf import database
from django_pgbus.operations.actions.base import Action, Confirmation, Data, Operator, RefusedError, Result
from django_pgbus.storage.queues.models import Archived
from django_pgbus.utils.reprs import escaped

# A project may override `confirm.html`, so these fields of a `Confirmation` keep their earlier names there.
TEMPLATE_NAMES = {"situation": "stands", "highlights_warning": "stern", "number_to_type": "type_number"}


class LoggedRow:
    """Stands for a row in `log_actions()`, with an escaped name. The site's index would show its control characters."""

    def __init__(self, row: Model) -> None:
        self._meta = row._meta
        self.pk = row.pk
        self._name = escaped(str(row))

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
        rows: Any = [LoggedRow(about)]
        LogEntry.objects.log_actions(self.user.pk, rows, DELETION if deleted else CHANGE, text)

    def log_ended_jobs(self, ids: Sequence[int], text: str) -> None:
        """Write one log entry about each of these archived jobs."""
        jobs = Archived.objects.using(database()).filter(pk__in=ids).only("task").order_by("pk")
        rows: Any = [LoggedRow(job) for job in jobs]
        LogEntry.objects.log_actions(self.user.pk, rows, CHANGE, text)


def typed_number_error(data: Data) -> str:
    """
    Return an error if the confirmation page asked for the number of jobs and the operator typed another, else "".

    Before some destructive actions, the operator must type the number of jobs. Only those forms have `number_shown`.
    """
    number_shown = data.get("number_shown")
    number_typed = re.sub(r"[\s,.+]", "", data.get("number_typed", ""))  # Accept "10,000+" for 10000.
    if number_shown is None or number_typed == number_shown:
        return ""
    return gettext("Nothing was changed: type the number of jobs to confirm.")


@with_statement_timeout
def action_view(
    admin: PgbusAdmin,
    request: HttpRequest,
    action: Action,
    query: Data,
    back: str,
    success_url_for: Callable[[Data], str] | None = None,
) -> HttpResponse:
    """
    Show the confirmation page of an action on the object that `query` names, or carry it out and go `back`.

    An action that creates a job goes to that job instead. `success_url_for` takes its result, such as {"id": 7}.
    """
    if not admin.has_all(request, *action.permissions):
        raise PermissionDenied
    if request.method not in FORM_METHODS:
        return HttpResponseNotAllowed(FORM_METHODS)

    is_confirmed = request.POST.get("post") == "yes" and action.has_valid_hidden_fields(request.POST)
    try:
        target = action.find_or_refuse(query)
        if is_confirmed:
            form = action.form(target, request.POST.dict())
            outcome, error = _carry_out(request, action, target, form)
        else:
            form = action.form(target, None)
            outcome = action.ask(target)
            error = ""
    except RefusedError as refusal:
        admin.message_user(request, str(refusal), messages.ERROR if refusal.failed else messages.WARNING)
        return HttpResponseRedirect(back)

    if isinstance(outcome, Confirmation):
        context = {"crumb": action.label, "back": back, "form": form, "error": error}
        return _confirmation_page(admin, request, outcome, context)
    admin.message_user(request, str(outcome.text), messages.SUCCESS if outcome.changed else messages.WARNING)
    for note in outcome.notes:
        admin.message_user(request, str(note), messages.WARNING)
    return HttpResponseRedirect(success_url_for(outcome.document) if success_url_for else back)


def _carry_out(
    request: HttpRequest, action: Action, target: Any, form: Form | None
) -> tuple[Result | Confirmation, str]:
    """Run a confirmed action or, if the operator's input is wrong, ask again. Also return the error to show, or ""."""
    data: dict[str, Any] = request.POST.dict()
    if error := typed_number_error(data):
        return action.ask(target), error
    if form is not None:
        if not form.is_valid():
            return action.ask(target), ""  # The form shows its own errors.
        data |= form.cleaned_data

    try:
        return action.carry_out(target, data, AdminLog.of(request)), ""
    except RefusedError as refusal:
        if form is not None and refusal.invalid:  # Show the form again, so that the input can be corrected.
            return action.ask(target), str(refusal)
        raise


def _confirmation_page(
    admin: PgbusAdmin, request: HttpRequest, confirmation: Confirmation, extra_context: dict[str, Any]
) -> HttpResponse:
    """Render a confirmation. Each of its fields is a variable of the template."""
    context = {
        TEMPLATE_NAMES.get(field.name, field.name): getattr(confirmation, field.name) for field in fields(confirmation)
    }
    context.update(extra_context)
    context.update(confirmation.context)
    if confirmation.parked and not admin.has_all(request, "pgbus.view_blockedexecution"):
        context["parked"] = None  # This summary names the tasks and arguments of parked jobs.
    if confirmation.cancel_instead and isinstance(admin, ObjectActionAdmin):
        context["instead"] = admin.cancel_links(request, confirmation.cancel_instead)
    context["halts"] = [halt_context(admin, request, id) for id in confirmation.halted_by]
    return admin.page(request, confirmation.template, context)


class ObjectActionAdmin(SinglePageAdmin):
    """A single admin page with a confirmation view per action. The query string identifies the action's object."""

    object_actions: ClassVar[tuple[Action, ...]] = ()

    def get_action_names(self) -> list[str]:
        """Give each of `object_actions` a route."""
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

    def back_url(self, request: HttpRequest) -> str:
        """Return the URL to redirect to after an action."""
        return self.url("changelist")

    def named_action_view(self, request: HttpRequest, name: str) -> HttpResponse:
        """Show or carry out the action of this name."""
        action = next(action for action in self.object_actions if action.name == name)
        return action_view(self, request, action, request.GET, self.back_url(request))
