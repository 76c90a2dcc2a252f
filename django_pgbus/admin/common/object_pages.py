"""The base class of admin pages with actions on objects that have no detail page, such as a key or a subscription."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, ClassVar
from urllib.parse import urlencode

from django.contrib import messages
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseNotAllowed, HttpResponseRedirect
from django.urls import URLPattern, path

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.base import PgbusAdmin, with_statement_timeout
from django_pgbus.admin.common.object_actions import AdminLog, ObjectAction


class ObjectActionAdmin(PgbusAdmin):
    """A single admin page with a confirmation view per action. The query string identifies the action's object."""

    object_actions: ClassVar[tuple[ObjectAction, ...]] = ()

    def get_urls(self) -> list[URLPattern]:
        """Return the URLs of the page and its actions. Keys may contain any character, so they are not part of the path."""
        wrap, name = self.admin_site.admin_view, self.opts.model_name
        return [
            path("", wrap(self.changelist_view), name=f"pgbus_{name}_changelist"),
            *(
                path(f"{action.name}/", wrap(self._view(action)), name=f"pgbus_{name}_{action.name}")
                for action in self.object_actions
            ),
        ]

    def may(self, request: HttpRequest, action: ObjectAction) -> bool:
        """Return whether the user has all permissions that the action requires, including the view permission."""
        return self.has_all(request, *action.permissions)

    def has_all(self, request: HttpRequest, *permissions: str) -> bool:
        """Return whether the user has all of these permissions."""
        user: Any = request.user
        return bool(user.has_perms(permissions))

    def action_url(self, action: ObjectAction, **query: Any) -> str:
        """Return the URL of an action's confirmation page."""
        return f"{self.url(action.name)}?{urlencode(query)}"

    def home(self, request: HttpRequest) -> str:
        """Return the URL to redirect to after an action."""
        return self.url("changelist")

    def _view(self, action: ObjectAction) -> Callable[..., HttpResponse]:
        def view(request: HttpRequest) -> HttpResponse:
            return self._handle_action(request, action)

        return view

    @with_statement_timeout
    def _handle_action(self, request: HttpRequest, action: ObjectAction) -> HttpResponse:
        if not self.may(request, action):
            raise PermissionDenied
        if request.method not in {"GET", "HEAD", "POST"}:
            return HttpResponseNotAllowed(["GET", "HEAD", "POST"])
        found = action.find(request.GET)
        if found is None:
            self.message_user(request, str(action.gone), messages.WARNING)
        elif request.method == "POST" and action.confirmed(request.POST):
            for text, level in action.carry_out(found, request.POST, AdminLog(request.user)):
                self.message_user(request, text, level)
        else:
            return self._confirmation_page(request, action, found)
        return HttpResponseRedirect(self.home(request))

    def _confirmation_page(self, request: HttpRequest, action: ObjectAction, found: Any) -> HttpResponse:
        context = {
            "crumb": action.label,
            "key": formatting.printable(action.key(found)),
            "back": self.home(request),
            **action.ask(found),
        }
        return self.page(request, action.template(found), context)
