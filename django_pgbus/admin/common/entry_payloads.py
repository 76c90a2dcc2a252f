"""Apply the permission for the payloads of stream entries to a whole request, since any page with jobs may show them."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from django.http import HttpRequest
from django.template.response import TemplateResponse

from django_pgbus.operations.reporting.entry_access import entry_access

VIEW_ENTRIES: Final = "pgbus.view_stream_entries"


def respond(view: Callable[..., Any], request: HttpRequest, /, *args: Any, **kwargs: Any) -> Any:
    """Call a view with the user's access to entries."""
    user: Any = request.user
    with_access = entry_access(may_view=user.has_perm(VIEW_ENTRIES))
    response = with_access(view)(request, *args, **kwargs)
    if isinstance(response, TemplateResponse):  # Django renders it later, and only then reads a row's fields.
        response.render = with_access(response.render)  # type: ignore[method-assign]
    return response
