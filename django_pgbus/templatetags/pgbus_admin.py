"""The template tag that adds the overview to the admin's app index. Django owns that view, so pgbus cannot add context."""

from __future__ import annotations

from typing import Any

from django import template

from django_pgbus.conf import get_settings

register = template.Library()


@register.inclusion_tag("admin/pgbus/overview.html", takes_context=True)
def pgbus_overview(context: dict[str, Any]) -> dict[str, Any]:
    """Render the overview, limited to the models that the user may view."""
    # Django imports every tag library, also in a project that has not installed the admin.
    from django_pgbus.admin.overview import overview
    from django_pgbus.admin.queues import PURGE_PERMISSION

    user = getattr(context.get("request"), "user", None) or context.get("user")
    may_purge = user is not None and user.has_perm(PURGE_PERMISSION)
    may_enqueue = bool(user and get_settings().ENQUEUEABLE_TASKS and user.has_perm("pgbus.enqueue_task"))
    return {**overview(context.get("app_list") or []), "may_purge": may_purge, "may_enqueue": may_enqueue}
