"""
The documented import path of `redrive()` and `discard()`, which are defined in `retry_entries.py`.

The module is named after the table pgbus_stream_exceptions. It contains no Python exceptions.
"""

from django_pgbus.streams.retry_entries import discard, redrive

__all__ = ["discard", "redrive"]
