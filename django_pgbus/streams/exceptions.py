"""The documented import path of these functions. They are defined in `retry_entries.py`."""

from django_pgbus.streams.retry_entries import discard, redrive

__all__ = ["discard", "redrive"]
