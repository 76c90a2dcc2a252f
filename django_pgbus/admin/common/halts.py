"""The repair of a halted key. Every page that shows such a key renders it with `locks/repair.html`."""

from __future__ import annotations

from typing import Any, Final

from django.http import HttpRequest
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common.base import PgbusAdmin
from django_pgbus.limits.stats import HALTED
from django_pgbus.operations.actions.jobs import CANCEL, RETRY
from django_pgbus.storage.queues.models import DeadLetter

TEMPLATE: Final = "admin/pgbus/locks/repair.html"
# A label names the dead letter, because the page or row around it may be about another job.
LABELS: Final = {RETRY: _("Retry job %(id)s"), CANCEL: _("Cancel job %(id)s")}


def halt_context(page: PgbusAdmin, request: HttpRequest, dead_letter: int | None) -> dict[str, Any] | None:
    """Return why a key is halted, and the repairs that the user may make. Return None if no dead letter halts it."""
    if not dead_letter:
        return None
    repairs = [
        {"label": label % {"id": dead_letter}, "url": url}
        for action, label in LABELS.items()
        if page.has_all(request, action.permissions["dead"])
        and (url := page.url_if_permitted(request, DeadLetter, action.name, dead_letter))
    ]
    return {"reason": HALTED % {"job": dead_letter}, "repairs": repairs}
