"""
Serve MCP over HTTP, next to a Django ASGI application.

    from django.core.asgi import get_asgi_application
    from django_pgbus.observability.mcp.asgi import with_mcp

    application = with_mcp(get_asgi_application(), path="/pgbus/mcp")

The endpoint is disabled until `PGBUS["MCP_TOKEN"]` is set. Each request must then send `Authorization: Bearer <token>`.
To prevent DNS rebinding, the host must be in ALLOWED_HOSTS, and an Origin header must name this site or one in
CSRF_TRUSTED_ORIGINS. The server is stateless, so any number of processes can serve it, and it needs no ASGI lifespan
events.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, MutableMapping
from dataclasses import dataclass, field
from io import BytesIO
from typing import Any, Final
from urllib.parse import urlsplit

from django.conf import settings
from django.core.exceptions import SuspiciousOperation
from django.core.handlers.asgi import ASGIRequest
from django.utils.http import is_same_domain

from django_pgbus.conf import get_settings
from django_pgbus.observability.access import bearer, is_token
from django_pgbus.observability.mcp import require

# Check that the `mcp` extra is installed, so that users get instructions and not an ImportError from the imports below.
require()

from mcp.server.streamable_http_manager import StreamableHTTPSessionManager  # noqa: E402

from django_pgbus.observability.mcp.server import build  # noqa: E402

Scope = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[MutableMapping[str, Any]]]
Send = Callable[[MutableMapping[str, Any]], Awaitable[None]]
Application = Callable[[Any, Any, Any], Awaitable[None]]  # Each framework has its own types for the three arguments.

# Silence the INFO line that the `mcp` package logs for every request. A project can set the level back to INFO.
logging.getLogger("mcp.server.streamable_http_manager").setLevel(logging.WARNING)

CHALLENGE: Final = 'Bearer realm="pgbus"'


@dataclass(frozen=True, slots=True)
class Refusal:
    """The HTTP response that rejects a request."""

    status: int
    text: str
    headers: dict[str, str] = field(default_factory=dict)


def with_mcp(application: Application, path: str = "/pgbus/mcp") -> Application:
    """Return an ASGI application that serves MCP at `path` and passes all other requests to `application`."""
    mcp_path = "/" + path.strip("/")

    async def route(scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "http" and _path_in_application(scope) == mcp_path:
            await mcp_application(scope, receive, send)
        else:
            await application(scope, receive, send)

    return route


def _path_in_application(scope: Scope) -> str:
    """Return the request's path without a trailing slash, and without the prefix at which the application is mounted."""
    path: str = scope.get("path", "")
    return path.removeprefix(scope.get("root_path") or "").rstrip("/")


async def mcp_application(scope: Scope, receive: Receive, send: Send) -> None:
    """Handle one MCP request as an ASGI application, regardless of its path."""
    if refusal := _refusal(scope):
        await _send_refusal(send, refusal)
        return
    manager = StreamableHTTPSessionManager(app=build(), stateless=True, json_response=True)
    async with manager.run():
        await manager.handle_request(scope, receive, send)


def _refusal(scope: Scope) -> Refusal | None:
    """Return the response with which to reject a request, or None if the request is allowed."""
    expected_token = get_settings().MCP_TOKEN
    if expected_token is None:  # The endpoint is disabled.
        return Refusal(404, "Not found")
    request = ASGIRequest(scope, BytesIO())
    try:
        host = request.get_host()
    except SuspiciousOperation:
        return Refusal(400, "The request's host is not in ALLOWED_HOSTS.")
    origin = request.headers.get("Origin")
    if origin is not None and origin != f"{request.scheme}://{host}" and not _is_trusted(origin):
        return Refusal(403, "Cross-origin requests are allowed only from CSRF_TRUSTED_ORIGINS.")
    token = bearer(request)
    if token is None:
        return Refusal(401, "A bearer token is required.", {"WWW-Authenticate": CHALLENGE})
    if not is_token(token, expected_token):
        return Refusal(401, "Invalid bearer token.", {"WWW-Authenticate": f'{CHALLENGE}, error="invalid_token"'})
    # Allow only POST. In MCP, a GET opens a stream of server-sent events, and this server never sends any.
    if request.method != "POST":
        return Refusal(405, "Method not allowed. Use POST.", {"Allow": "POST"})
    return None


def _is_trusted(origin: str) -> bool:
    """Return whether CSRF_TRUSTED_ORIGINS lists the origin, exactly or as `https://*.example.com`, by Django's rules."""
    if origin in settings.CSRF_TRUSTED_ORIGINS and "*" not in origin:
        return True
    try:
        origin_url = urlsplit(origin)
    except ValueError:
        return False
    wildcards = (urlsplit(trusted) for trusted in settings.CSRF_TRUSTED_ORIGINS if "*" in trusted)
    return any(
        origin_url.scheme == wildcard.scheme and is_same_domain(origin_url.netloc, wildcard.netloc.lstrip("*"))
        for wildcard in wildcards
    )


async def _send_refusal(send: Send, refusal: Refusal) -> None:
    body = refusal.text.encode()
    headers = {"Content-Type": "text/plain; charset=utf-8", "Content-Length": str(len(body)), **refusal.headers}
    asgi_headers = [(name.lower().encode(), value.encode()) for name, value in headers.items()]
    await send({"type": "http.response.start", "status": refusal.status, "headers": asgi_headers})
    await send({"type": "http.response.body", "body": body})
