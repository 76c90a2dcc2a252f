"""The template context of the overview, which the tag `pgbus_overview` renders."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from django.utils import timezone

from django_pgbus.admin.common import formatting
from django_pgbus.admin.overview import reading
from django_pgbus.admin.overview.alarms import alarms
from django_pgbus.admin.overview.cards import cards, minute_rows
from django_pgbus.admin.overview.reading import Pages
from django_pgbus.admin.overview.tables import links_to_marked_tables, summary_tables
from django_pgbus.conf import get_settings
from django_pgbus.operations.actions.queues import Pause, Purge


def overview(app_list: Sequence[dict[str, Any]], user: Any) -> dict[str, Any]:
    """Return the overview's template context. `app_list` is the admin's list of the models that the user may view."""
    pages = _viewable_pages(app_list, user)
    part_names = reading.parts_for(pages)
    # The user may view none of the pages whose statistics the overview shows.
    if not part_names:
        return {}
    data = reading.read(part_names)
    tables = summary_tables(pages, data)
    return {
        "now": formatting.timestamp(timezone.now()),
        "pages": pages,
        "unread": data.failed_part_labels,
        "warnings": alarms(pages, data, user),
        "marked": links_to_marked_tables(tables),
        "cards": list(cards(pages, data)),
        "hour": minute_rows(data.minutes or ()),
        "may_pause": user.has_perms(Pause.permissions),
        "may_purge": user.has_perms(Purge.permissions),
        "may_enqueue": get_settings().ENQUEUEABLE_TASKS and user.has_perm("pgbus.enqueue_task"),
        **tables,
    }


def _viewable_pages(app_list: Sequence[dict[str, Any]], user: Any) -> Pages:
    pages = {}
    for app in app_list:
        # Our menu leaves some pages out of Django's "models", and keeps them all in "pgbus_pages".
        for page in app.get("pgbus_pages", app["models"]):
            if page.get("admin_url") and page["model"]._meta.app_label == "pgbus":
                pages[page["model"]._meta.model_name] = page["admin_url"]

    # The Locks page is registered for Semaphore, but it has a section, and a permission, for each kind of key.
    # Either permission opens the page, so list it only under the kinds that this user may view.
    if locks_url := pages.pop("semaphore", ""):
        for model_name in ("semaphore", "uniquenesskey"):
            if user.has_perm(f"pgbus.view_{model_name}"):
                pages[model_name] = locks_url
    return pages
