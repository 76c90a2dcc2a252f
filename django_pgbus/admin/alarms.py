"""The alarms at the top of the overview."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from django_pgbus.admin.common import formatting
from django_pgbus.reporting import health

MAX_WARNINGS_PER_CODE: Final = 4  # The linked pages show the rest.


def alarms(pages: Mapping[str, str], found: Mapping[str, Any]) -> list[dict[str, str]]:
    """Return the problems whose pages the user may view, each with the link to its page."""
    urls = {
        **pages,
        "deadletter": "deadletter" in pages and pages.get("error", pages["deadletter"]),
        "database": "worker" in pages and "#pgbus-database",
    }
    shown: list[dict[str, str]] = []
    for one in health.find_problems(found, name_workers="worker" in pages):
        if (url := urls.get(one.page)) and sum(other["code"] == one.code for other in shown) < MAX_WARNINGS_PER_CODE:
            text, kind = formatting.printable(one.text), "lost" if one.code in health.SERIOUS else "waiting"
            shown.append({"code": one.code, "url": url + one.query, "text": text, "kind": kind})
    return shown
