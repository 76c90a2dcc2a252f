"""`flush` stores again what `migrate` has stored, whichever module declares it."""

from __future__ import annotations

import sys
from unittest import mock

import pytest
from django.core.management.sql import emit_post_migrate_signal

from django_pgbus import apps
from django_pgbus.events.handlers import handlers
from django_pgbus.models import StreamLog, Subscription
from tests.support.ranges import empty_registries

pytestmark = pytest.mark.django_db

DECLARATIONS = """
from django_pgbus import Stream, subscribe

Stream("invoices")

@subscribe("orders.paid")
def invoice(event): ...
"""
FAILING = """
import flushed_app

flushed_app.imports += 1
raise ImportError("Only workers have this.")
"""


@pytest.fixture
def app(tmp_path, monkeypatch, settings):
    """Install an app that this process has not imported yet, and yield its folder."""
    folder = tmp_path / "flushed_app"
    folder.mkdir()
    (folder / "__init__.py").write_text("imports = 0")
    monkeypatch.syspath_prepend(tmp_path)
    settings.INSTALLED_APPS = ["django_pgbus", "flushed_app"]
    apps._import_task_modules_once.cache_clear()
    with empty_registries(), mock.patch.dict(handlers):
        yield folder
    for module in ("flushed_app", "flushed_app.tasks", "flushed_app.handlers"):
        sys.modules.pop(module, None)


def end_flush():
    emit_post_migrate_signal(verbosity=0, interactive=False, db="default")


@pytest.mark.parametrize("module", ["handlers", "tasks"])
def test_a_flush_stores_the_handlers_and_streams_of_a_module(app, module):
    (app / f"{module}.py").write_text(DECLARATIONS)
    end_flush()
    assert Subscription.objects.filter(handler=f"flushed_app.{module}.invoice").exists()
    assert StreamLog.objects.filter(name="invoices").exists()


def test_flushes_try_a_failing_task_module_once_and_report_nothing(app, caplog):
    (app / "tasks.py").write_text(FAILING)
    end_flush()
    end_flush()
    assert sys.modules["flushed_app"].imports == 1
    assert "flushed_app" not in caplog.text
