"""An app whose code a test replaces. The test's process acts as its `migrate` and as each of its workers in turn."""

from __future__ import annotations

import importlib
import sys
from contextlib import ExitStack
from io import StringIO
from unittest import mock

import pytest
from django.test.utils import modify_settings

from django_pgbus import apps
from django_pgbus.events import names, processed_events, subscriptions
from django_pgbus.events.handlers import handlers
from django_pgbus.models import Release, StreamLog, Subscription
from django_pgbus.runtime.execution import runnable
from django_pgbus.schedules.deploys import CodeVersion
from django_pgbus.schedules.registry import registry
from django_pgbus.storage.releases import first_names, lookalikes, own
from django_pgbus.streams import apps as stream_apps
from django_pgbus.streams import groups, logs, stream
from django_pgbus.streams.consumers import consumers
from django_pgbus.tasks import lookup
from django_pgbus.tasks.declarations import all_kinds
from django_pgbus.tasks.registry import task_modules
from tests.support import stored
from tests.support.sessions import execute

HEADER = """
from django_pgbus import Stream, consume, recurring, subscribe, task
from tests.events.examples import seen
"""
REGISTRIES = (handlers, consumers, stream.streams, registry.declarations, task_modules)


class Deployed:
    def __init__(self, folder, capsys):
        self.folder = folder
        self.capsys = capsys

    def write(self, code):
        """Replace the app's modules, and forget the old ones. A string is the code of `tasks`."""
        self.unload()
        for file in self.folder.glob("[a-z]*.py"):
            file.unlink()
        for module, text in (code if isinstance(code, dict) else {"tasks": code}).items():
            (self.folder / f"{module}.py").write_text(HEADER + text)
        importlib.invalidate_caches()

    def unload(self):
        for module in [module for module in sys.modules if module.startswith("yard.")]:
            del sys.modules[module]
            vars(sys.modules["yard"]).pop(module.removeprefix("yard."), None)
        for declared in REGISTRIES:
            declared.clear()
        for forget in (own.forget, first_names.forget, names.forget, runnable.forget, processed_events.completed.clear):
            forget()

    def migrate(self, code, plan=()):
        """Return what `migrate` prints."""
        self.write(code)
        self.capsys.readouterr()
        stdout = StringIO()
        apps._before_migrate(using="default", plan=plan)
        apps._after_migrate(using="default", plan=plan, verbosity=1, stdout=stdout)
        return stdout.getvalue() + self.capsys.readouterr().err

    def start(self, code):
        """Declare what a starting worker does, and return its release's fingerprint."""
        self.write(code)
        with lookup.as_worker():
            lookup.autodiscover(own.DISCOVERED_MODULES)
            # The threads of a worker do these steps in any order.
            CodeVersion(registry.definitions(), lease_seconds=60).sync()
            groups.declare(consumers.values())
            own.store_for_worker(all_kinds())
            stored.add_worker_row(own.fingerprint())
            subscriptions.declare_at_start()
        return own.fingerprint()

    def deploy(self, code):
        self.migrate(code)
        return self.start(code)


@pytest.fixture
def deployed(db, tmp_path, monkeypatch, capsys):
    """The app `yard`, in a process and a database that do not look like those of a test."""
    (folder := tmp_path / "yard").mkdir()
    (folder / "__init__.py").touch()
    monkeypatch.syspath_prepend(str(tmp_path))
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    for model in (Subscription, Release, StreamLog):
        model.objects.all().delete()
    logs.drop_orphaned_tables()
    execute("COMMENT ON TABLE django_migrations IS NULL")

    app = Deployed(folder, capsys)
    with ExitStack() as stack:
        stack.enter_context(modify_settings(INSTALLED_APPS={"append": "yard"}))
        lookup.autodiscover(
            own.DISCOVERED_MODULES
        )  # Other tests need what the other apps declare on their first import.
        for declared in REGISTRIES:
            stack.enter_context(mock.patch.dict(declared))
        for module in (apps, lookalikes, stream_apps):
            stack.enter_context(mock.patch.object(module, "is_test_run", return_value=False))
        yield app
        app.unload()
    del sys.modules["yard"]
    logs.forget()
