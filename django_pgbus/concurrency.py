"""The documented import path of two operations on concurrency keys."""

from django_pgbus.limits.promoting import discard_parked, release

__all__ = ["discard_parked", "release"]
