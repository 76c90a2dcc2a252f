"""What `migrate` imports and reports when it stores its release, and from when its schedules count."""

from __future__ import annotations

import sys
import uuid
from datetime import timedelta

import pytest
from django.core.management import CommandError
from django.core.management.sql import emit_post_migrate_signal
from django.utils import timezone

from django_pgbus import recurring
from django_pgbus.models import Release, Schedule
from django_pgbus.operations.doctor import permissions
from django_pgbus.schedules.deploys import CodeVersion
from django_pgbus.schedules.registry import registry
from django_pgbus.tasks import lookup
from tests.schedules.support import other, plain
from tests.support import stored
from tests.support.privileges import skip_unless_superuser
from tests.support.sessions import execute

pytestmark = pytest.mark.django_db


def migrate():
    emit_post_migrate_signal(0, False, "default", plan=[])


@pytest.mark.parametrize("has_backend", [True, False])
def test_task_modules_are_imported_silently_and_only_for_a_backend(
    has_backend, settings, tmp_path, monkeypatch, capfd, caplog
):
    (app := tmp_path / "deployed").mkdir()
    (app / "__init__.py").write_text("imported = False")
    (app / "tasks.py").write_text("import deployed\ndeployed.imported = True\nraise SystemExit('only for workers')")
    monkeypatch.syspath_prepend(tmp_path)
    settings.INSTALLED_APPS = [*settings.INSTALLED_APPS, "deployed"]
    if not has_backend:
        settings.TASKS = {"default": {"BACKEND": "no.such.Backend"}}
    try:
        migrate()
        assert sys.modules["deployed"].imported is has_backend
    finally:
        del sys.modules["deployed"]
    assert Release.objects.filter(apps__contains="deployed").exists()
    assert (*capfd.readouterr(), caplog.text) == ("", "", "")


def test_missing_grant_is_reported_by_the_doctor_and_by_migrate():
    skip_unless_superuser(to="create a role")
    role = f"migrator_{uuid.uuid4().hex}"
    execute(f"CREATE ROLE {role}")
    for kind in ("TABLES", "SEQUENCES"):
        execute(f"GRANT ALL ON ALL {kind} IN SCHEMA public TO {role}")
    execute(f"REVOKE ALL ON pgbus_releases FROM {role}")
    execute(f"SET LOCAL ROLE {role}")
    assert any("pgbus_releases" in str(finding) for finding in permissions.check())
    with pytest.raises(CommandError, match="pgbus_releases"):
        migrate()


@pytest.mark.usefixtures("empty_registry")
def test_new_schedule_that_wants_every_slot_counts_from_migrate():
    stored.start_worker("old", schedule=stored.declared("before", task=other.module_path, is_named=True))
    recurring(every=60, name="all", missed="all")(plain)
    recurring(every=60, name="latest")(plain)
    recurring(every=60, name="renamed", missed="all")(other)
    migrate()
    stored.let_pass(timedelta(minutes=10))
    with lookup.as_worker():
        assert CodeVersion(registry.definitions(), lease_seconds=0).sync()
    overdue = Schedule.objects.filter(next_slot__lt=timezone.now() - timedelta(minutes=5))
    assert [one.name for one in overdue] == ["all"]
