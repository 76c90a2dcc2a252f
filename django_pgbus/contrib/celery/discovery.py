"""Find the Celery apps of this process, and tell which broker each one uses, without connecting to it."""

from __future__ import annotations

import os
import sys
from typing import Any

from celery import Celery, current_app


def loaded_apps() -> dict[Any, str]:
    """Return the apps that imported modules hold, each with its path, and the current app, which shared tasks use."""
    paths: dict[Any, str] = {}
    # Python lists a module when its import ends, so the one that creates an app precedes those that import the app.
    for name, module in list(sys.modules.items()):
        if name.partition(".")[0] not in {"celery", "django_pgbus"}:
            for attribute, value in list(getattr(module, "__dict__", {}).items()):
                if issubclass(type(value), Celery):  # isinstance() would evaluate lazy objects.
                    paths.setdefault(value, f"{name}:{attribute}")
    if current_app.main != "default":  # Celery creates an app of that name if there is no other.
        # `current_app` is a proxy, and its loader has the app itself.
        paths.setdefault(current_app.loader.app, f"Celery({current_app.main!r})")
    return paths


def transport_of(app: Any) -> str:
    """Return the name of the transport to which an app sends. Unlike kombu, this needs none of its libraries."""
    url = app.conf.broker_write_url or ""
    scheme, has_scheme, _ = (url if isinstance(url, str) else url[0]).partition("://")
    return str(scheme if has_scheme else app.conf.broker_transport or "amqp")


def follows_setting(app: Any) -> bool:
    """Return whether an app would send to pgbus once CELERY_BROKER_URL says so, in the settings and the environment."""
    from django.test import override_settings

    environment_url = os.environ.get("CELERY_BROKER_URL")
    try:
        if environment_url:
            os.environ["CELERY_BROKER_URL"] = "pgbus://"
        with override_settings(CELERY_BROKER_URL="pgbus://"):
            return transport_of(app) == "pgbus"
    finally:
        if environment_url:
            os.environ["CELERY_BROKER_URL"] = environment_url
