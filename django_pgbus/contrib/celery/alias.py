"""
Tell kombu about the URL scheme `pgbus://`.

A script that only imports the Celery app loads nothing of Django's apps. kombu has no entry point for transports, so the
package registers this module as a serializer, which kombu loads in every process. It must therefore stay cheap to import.
"""

from __future__ import annotations

import threading
from typing import Final

from kombu.transport import TRANSPORT_ALIASES

SERIALIZER: Final = (None, None, "application/x-pgbus-transport")  # It has neither an encoder nor a decoder.
_lock: Final = threading.RLock()


def _load_transport() -> str:
    """Load Django's apps if nobody has. `django.setup()` would also replace the logging configuration of a script."""
    from django.apps import apps
    from django.conf import settings

    if not apps.ready:
        with _lock:
            if not apps.loading:  # An app may send a task while Django loads it, and populate() is not reentrant.
                apps.populate(settings.INSTALLED_APPS)
    return "django_pgbus.contrib.celery.transport:Transport"


def register() -> None:
    """
    Add the scheme `pgbus`. kombu calls an alias that is a function, so nothing is loaded before the first connection.

    Test: test_senders.py::test_a_script_sends_from_any_thread_or_process
    """
    TRANSPORT_ALIASES["pgbus"] = _load_transport


register()
