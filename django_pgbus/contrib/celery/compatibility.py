"""The error for a Celery whose internals differ from what `patches.HOOKS` relies on."""

from __future__ import annotations

import celery
from django.core.exceptions import ImproperlyConfigured


def unsupported(problem: str) -> ImproperlyConfigured:
    """Return the error for a `problem`, which says what was expected and what was found."""
    return ImproperlyConfigured(
        f"pgbus cannot work with this Celery ({celery.__version__}): {problem}. "
        "Install a supported version with: pip install 'django-pgbus[celery]'"
    )
