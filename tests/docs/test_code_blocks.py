"""Code in the documentation is Python, and what is marked to be run does what the page says."""

from __future__ import annotations

import ast
import sys
from collections.abc import Iterator
from types import ModuleType

import pytest

from django_pgbus import Stream
from django_pgbus.events.handlers import handlers
from django_pgbus.models import Subscription
from tests.schedules.rows import no_schedules_in_code
from tests.support.pages import all_blocks, blocks_of
from tests.support.ranges import empty_registries

PYTHON = all_blocks("python")
RUN_PAGES = sorted({block.page for block in PYTHON if block.mark == "run"})


def test_every_python_block_parses() -> None:
    assert RUN_PAGES, "no block is marked to be run"
    for block in PYTHON:
        ast.parse("\n" * block.line + block.text, filename=f"docs/{block.page}")


@pytest.fixture
def module(request: pytest.FixtureRequest) -> Iterator[ModuleType]:
    """The blocks of one page are one module, so that a worker could import its tasks; nothing else is declared."""
    others = dict(handlers)
    handlers.clear()
    made = ModuleType("docs_" + request.param.removesuffix(".md").replace("/", "_").replace("-", "_"))
    made.__file__ = f"docs/{request.param}"
    vars(made)["urlpatterns"] = []  # Examples extend the list that a new project already has.
    sys.modules[made.__name__] = made
    with empty_registries(), no_schedules_in_code():
        yield made
    del sys.modules[made.__name__]
    handlers.clear()
    handlers.update(others)


@pytest.mark.django_db
@pytest.mark.parametrize("module", RUN_PAGES, indirect=True)
def test_marked_code_blocks_run(module: ModuleType) -> None:
    page = (module.__file__ or "").removeprefix("docs/")
    Subscription.objects.all().delete()
    for block in blocks_of(page):
        if block.language == "python" and block.mark == "run":
            code = compile("\n" * block.line + block.text, f"docs/{page}", "exec")
            exec(code, module.__dict__)
            # The pages tell their readers to run `migrate` after declaring a stream, which creates its table.
            for declared in vars(module).values():
                if isinstance(declared, Stream):
                    declared.ensure()


@pytest.mark.parametrize("module", ["guides/schedules.md"], indirect=True)
def test_the_test_in_the_schedules_guide_passes(module: ModuleType, db: None) -> None:
    for block in blocks_of("guides/schedules.md"):
        if block.mark in ("run", "test"):
            exec(compile("\n" * block.line + block.text, f"docs/{block.page}", "exec"), module.__dict__)
    module.test_books_are_closed_for_yesterday(db)
