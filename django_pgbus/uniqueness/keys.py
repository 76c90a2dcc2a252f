"""The documented import path of `discard_lock()`."""

from django_pgbus.limits.uniqueness.keys import discard_lock

__all__ = ["discard_lock"]
