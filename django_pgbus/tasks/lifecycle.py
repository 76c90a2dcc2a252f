"""The documented import path of an operator's actions. In a tenant, they do not reach the jobs of other tenants."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import wraps
from typing import Any, TypeVar, cast

from django_pgbus.storage.formats.bulk import checked_ids
from django_pgbus.storage.jobs import operations
from django_pgbus.storage.jobs.operations import pause_queue, resume_queue
from django_pgbus.tasks import tenant_ids
from django_pgbus.tasks.redriving import redrive

__all__ = ["discard", "discard_dead", "hand_back_running", "pause_queue", "redrive", "resume_queue", "run_now"]

Action = TypeVar("Action", bound=Callable[..., Any])


def _on_visible_jobs(action: Action, *, unknown_in: str | None = None) -> Action:
    """Keep other tenants' ids from an action. `unknown_in` is the field of its result that lists unknown ids."""

    @wraps(action)
    def act(ids: Iterable[int], *args: Any, **kwargs: Any) -> Any:
        requested = set(checked_ids(ids))
        visible = tenant_ids.visible(requested)
        result = action(visible, *args, **kwargs)
        if unknown_in is None:
            return result
        return replace(result, **{unknown_in: getattr(result, unknown_in) | (requested - visible)})

    return cast("Action", act)


discard = _on_visible_jobs(operations.cancel, unknown_in="gone")
discard_dead = _on_visible_jobs(operations.discard_dead)
hand_back_running = _on_visible_jobs(operations.requeue_running)
run_now = _on_visible_jobs(operations.run_now, unknown_in="left")
