"""Build `django_pgbus/README.md`, the map of the package, from the docstrings of its folders and modules."""

from __future__ import annotations

import ast
from pathlib import Path

PACKAGE = Path(__file__).resolve().parents[1] / "django_pgbus"

INTRO = """# The package

[The core](../docs/architecture/core.md) follows one job and one event through the main files, and
[`tests/test_core.py`](../tests/test_core.py) has one short test for each promise of the core. The
[glossary](../docs/glossary.md) defines the terms. Each folder's `__init__.py` says more than its row here."""

# The folders of each section, in the order in which to read them.
SECTIONS = {
    "The core: start here": "uniqueness concurrency limits events streams worker admin",
    "A job's way: the engine": "tasks formats jobs queues execution postgres",
    "Around each job": "isolation releases log plugins utils",
    "What operators see and do": "reporting actions doctor management observability",
    "Optional features": "schedules batches workflows breakers failure_tasks progress joblogs insights live brokers contrib",
    "For a project's development": "testing embedded",
}
ENGINE_NOTE = (
    "The engine enqueues, stores and runs a plain job. It imports no feature, not even limits, events or streams."
)
# Django defines what these folders hold.
DJANGO_FOLDERS = ("locale", "migrations", "static", "templates", "templatetags")


def page() -> str:
    """Return the map. Raise if a folder is in no section, so that a new folder cannot be forgotten."""
    listed = {name for names in SECTIONS.values() for name in names.split()}
    existing = {file.parent.name for file in PACKAGE.glob("*/__init__.py")} - set(DJANGO_FOLDERS)
    if listed != existing:
        raise ValueError(
            f"Expected SECTIONS to list the package's folders, but they differ in {sorted(listed ^ existing)}."
        )

    parts = [INTRO]
    for heading, names in SECTIONS.items():
        parts.append(f"## {heading}")
        if heading.endswith("the engine"):
            parts.append(ENGINE_NOTE)
        parts.append(_folder_table(names.split()))

    django_folders = ", ".join(f"`{name}/`" for name in DJANGO_FOLDERS)
    parts += ["## Single modules", _module_table(), f"The other folders are those of any Django app: {django_folders}."]
    return "\n\n".join(parts)


def _folder_table(names: list[str]) -> str:
    """Return a table with the first two paragraphs of each folder's docstring."""
    lines = ["| Folder | Content | Its place among the others |", "| --- | --- | --- |"]
    for name in names:
        content, place, *_ = _paragraphs(PACKAGE / name / "__init__.py")
        lines.append(f"| [`{name}/`]({name}) | {content} | {place} |")
    return "\n".join(lines)


def _module_table() -> str:
    lines = ["| Module | Content |", "| --- | --- |"]
    for file in sorted(PACKAGE.glob("[a-z]*.py")):
        lines.append(f"| [`{file.name}`]({file.name}) | {_paragraphs(file)[0]} |")
    return "\n".join(lines)


def _paragraphs(file: Path) -> list[str]:
    docstring = ast.get_docstring(ast.parse(file.read_text(encoding="utf-8"))) or ""
    return [" ".join(paragraph.split()) for paragraph in docstring.split("\n\n")]
