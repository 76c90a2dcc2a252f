"""Build the page of system checks from the list in the docstring of `checks.py`."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator

from generators.common import PACKAGE, module_docstring, table

INTRO = """# System checks

`manage.py check` and `pgbus_doctor` run these checks. Each prints what it has found, and usually a hint on how to fix it.
The letter in an id gives the level: E for an error, W for a warning and I for information.

`pgbus.E013` and `pgbus.W010` query the database, so they need `manage.py check --database default`.
So does `pgbus.W044` to see an isolation level that the server or libpq's `options` sets. Only
`manage.py pgbus celery-check` reports those marked *celery-check*. To silence a check, add its id to Django's
`SILENCED_SYSTEM_CHECKS`."""


def page() -> str:
    titles = dict(re.findall(r"^ +([EWI]\d{3}) +(.*)", module_docstring(PACKAGE / "checks.py"), re.MULTILINE))
    reported = list(_reported())
    differing = titles.keys() ^ {id for id, _ in reported}
    assert not differing, f"The list in checks.py and the ids in the code differ in {sorted(differing)}."
    system_checks = {id for id, is_check in reported if is_check}
    rows = [
        (f"`pgbus.{id}`", titles[id] + ("" if id in system_checks else " (*celery-check*)"))
        for id in sorted(titles, key=lambda id: ("EWI".index(id[0]), id))
    ]
    return "\n\n".join([INTRO, table(("Id", "Finding"), rows)])


def _reported() -> Iterator[tuple[str, bool]]:
    """Yield the id of each message that the package creates, and whether `manage.py check` reports that message."""
    for file in PACKAGE.rglob("*.py"):
        for node in ast.walk(ast.parse(file.read_text(encoding="utf-8"))):
            if isinstance(node, ast.Call):
                given = {item.arg: item.value.value for item in node.keywords if isinstance(item.value, ast.Constant)}
                if found := re.fullmatch(r"pgbus\.([EWI]\d{3})", str(given.get("id"))):
                    yield found[1], given.get("is_check") is not False
