"""Control access to the metrics: allow requests with the metrics token, and staff users who may view workers."""

from __future__ import annotations

import secrets
from enum import Enum
from typing import Final

from django.http import HttpRequest

from django_pgbus.conf import get_settings
from django_pgbus.storage.postgres.tenants import serves_tenant

VIEW_PERMISSION: Final = "pgbus.view_worker"  # Superusers have this permission implicitly.


class Access(Enum):
    """The result of the access check. Each value is the matching HTTP status code."""

    GRANTED = 200
    UNAUTHENTICATED = 401
    FORBIDDEN = 403


def access(request: HttpRequest) -> Access:
    """Check whether a request may read the metrics. A wrong token is rejected even if a user is signed in."""
    token = bearer(request)
    if token is not None:
        return Access.GRANTED if is_token(token, get_settings().METRICS_TOKEN) else Access.UNAUTHENTICATED
    user = getattr(request, "user", None)  # A project without AuthenticationMiddleware has no user.
    if user is None or not user.is_authenticated:
        return Access.UNAUTHENTICATED
    if serves_tenant():  # A tenant grants its own permissions, but the metrics cover all tenants.
        return Access.FORBIDDEN
    if user.is_active and user.is_staff and user.has_perm(VIEW_PERMISSION):
        return Access.GRANTED
    return Access.FORBIDDEN


def bearer(request: HttpRequest) -> str | None:
    """Return the request's bearer token, or None if it has none."""
    scheme, _, token = request.headers.get("Authorization", "").strip().partition(" ")
    return token.strip() if scheme.lower() == "bearer" else None


def is_token(token: str, expected: str | None) -> bool:
    """Compare a token with the configured one in constant time. If no token is configured, return False."""
    expected = (expected or "").strip()  # A secret file often ends in a line break, which no header can carry.
    if not expected:
        return False
    try:
        token_bytes = token.encode("latin-1")  # Django decodes headers as Latin-1, so this restores the bytes.
    except UnicodeEncodeError:
        return False
    return secrets.compare_digest(token_bytes, expected.encode())
