"""The section of the locks page that lists rate limits."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from django.utils.translation import gettext

from django_pgbus.admin.common import formatting, payloads
from django_pgbus.observability import key_names
from django_pgbus.postgres.keys import key_problem, stored
from django_pgbus.rates import stats
from django_pgbus.tasks.redaction import secret_keys


def section(search: str, parked_url: Callable[[str], str], max_key_characters: int) -> dict[str, Any]:
    """Return the template context of the section. `parked_url` builds the link to the jobs waiting for a key."""
    wanted = None
    if search:
        resolved = secret_keys.resolve(search)
        wanted = [] if key_problem(resolved) else sorted({resolved, stored(resolved)})
    keys = stats.keys(wanted)
    masked = key_names.names_of([key.sample for key in keys if key.sample is not None])
    rows = []
    for key in keys:
        name = masked.get(key.key, key.name)
        if not (key.rate or key.waiting) or key_names.confirms_guess(search, name):
            continue
        rows.append(
            {
                "key": formatting.shortened(name or key.key, max_key_characters),
                "limit": payloads.rate_in_words(key.rate) if key.rate else "",
                "next": _next_start(key.next_in),
                "waiting": formatting.count(key.waiting),
                "waiting_url": parked_url(secret_keys.reference(key.key, name)) if key.waiting else "",
            }
        )
    return {"rows": rows, "most": formatting.number(stats.MAX_KEYS) if len(rows) >= stats.MAX_KEYS else ""}


def _next_start(seconds: float) -> str:
    if seconds < 1:
        return gettext("within a second")
    return gettext("in %(age)s") % {"age": formatting.age(seconds)}
