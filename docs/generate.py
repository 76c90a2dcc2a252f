#!/usr/bin/env python3
"""
Generate the reference pages, the architecture's tables and the map of the package from the code.

    python docs/generate.py            write the pages
    python docs/generate.py --check    write nothing, and exit with 1 if a page is out of date

`tests/docs/test_generated.py` runs the same check. To correct a page, edit the source that its first line names.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from functools import partial

from generators import (
    api_reference,
    checks,
    commands,
    hooks,
    layers,
    mcp,
    metrics,
    package_map,
    patches,
    settings,
    signals,
    tables,
    transitions,
)
from generators.common import ROOT

DOCS = ROOT / "docs"

# The source of each page, and the function that builds it.
PAGES: dict[str, tuple[str, Callable[[], str]]] = {
    "reference/settings.md": ("django_pgbus/conf.py", settings.page),
    "reference/signals.md": ("django_pgbus/signals.py", signals.page),
    "reference/commands.md": ("django_pgbus/management/commands", commands.page),
    "reference/api/index.md": ("docs/generators/api_contents.py", api_reference.index),
    **{
        f"reference/api/{slug}.md": (
            "the docstrings and docs/generators/api_contents.py",
            partial(api_reference.page, slug),
        )
        for slug in api_reference.PAGES
    },
    "reference/metrics.md": ("django_pgbus/observability", metrics.page),
    "reference/checks.md": ("django_pgbus/checks.py", checks.page),
    "reference/mcp.md": ("django_pgbus/observability/mcp/tools", mcp.page),
    "reference/tables.md": ("the models and docs/generators/columns.py", tables.page),
    "reference/patches.md": ("django_pgbus/runtime/patches.py", patches.page),
    "architecture/tables.md": ("docs/generators/tables.py", tables.triggers_page),
    "architecture/patches.md": ("django_pgbus/runtime/patches.py", patches.internals_page),
    "architecture/hooks.md": ("the code and docs/generators/hooks.py", hooks.page),
    "architecture/transitions.md": ("the SQL and docs/generators/transitions.py", transitions.page),
    "architecture/_layers.md": ("pyproject.toml", layers.page),
    "../django_pgbus/README.md": ("docs/generators/package_map.py", package_map.page),
}


def page(name: str) -> str:
    """Return the current content for a generated page."""
    source, make = PAGES[name]
    return f"<!-- Written by docs/generate.py from {source}; change it there. -->\n\n{make().strip()}\n"


def _set_up() -> None:
    """Set up Django with pgbus and the admin. No database is needed."""
    import django.conf

    django.conf.settings.configure(
        INSTALLED_APPS=["django.contrib.admin", "django.contrib.auth", "django.contrib.contenttypes", "django_pgbus"],
        DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "none"}},
        TASKS={"default": {"BACKEND": "django_pgbus.PgbusBackend"}},
    )
    django.setup()


def main(arguments: list[str]) -> int:
    """Write or check all pages; return the exit code."""
    stale = []
    for name in PAGES:
        wanted, file = page(name), DOCS / name
        if not file.exists() or file.read_text(encoding="utf-8") != wanted:
            stale.append(name)
            if "--check" not in arguments:
                file.write_text(wanted, encoding="utf-8")
    for name in stale:
        print(f"{'stale' if '--check' in arguments else 'written'}: docs/{name}")
    return 1 if stale and "--check" in arguments else 0


if __name__ == "__main__":
    sys.path.insert(0, str(ROOT))
    _set_up()
    sys.exit(main(sys.argv[1:]))
