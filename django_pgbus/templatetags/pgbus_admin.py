"""The template tag that adds the overview to the admin's app index. Django owns that view, so pgbus cannot add context."""

from __future__ import annotations

from typing import Any

from django import template

register = template.Library()


@register.inclusion_tag("admin/pgbus/overview.html", takes_context=True)
def pgbus_overview(context: dict[str, Any]) -> dict[str, Any]:
    """Render the overview, limited to the models that the user may view."""
    # Django imports every tag library, also in a project that has not installed the admin.
    from django_pgbus.admin.entries import load

    user = getattr(context.get("request"), "user", None) or context.get("user")
    return load("overview.overview")(context.get("app_list") or [], user) if user else {}
