"""Pause and resume a queue from code."""

from __future__ import annotations

from datetime import datetime, timedelta

from asgiref.sync import sync_to_async

from django_pgbus.tasks.lifecycle import pause_queue, resume_queue

__all__ = ["apause_queue", "aresume_queue", "pause_queue", "resume_queue"]


async def apause_queue(name: str, by: str = "", *, until: datetime | timedelta | None = None) -> None:
    """See pause_queue()."""
    await sync_to_async(pause_queue, thread_sensitive=True)(name, by, until=until)


async def aresume_queue(name: str, by: str = "") -> bool:
    """See resume_queue()."""
    return await sync_to_async(resume_queue, thread_sensitive=True)(name, by)
