"""Store releases of other code, and let the test's process act as a worker."""

import contextlib
import json
import uuid
from datetime import timedelta

from django.db.models import F

from django_pgbus.models import Release, Worker
from django_pgbus.storage.releases import known, own, sql
from django_pgbus.storage.releases.kinds import Declaration
from django_pgbus.tasks.declarations import all_kinds


def declared(name, first_name="", aliases=(), **terms):
    return {name: Declaration(name.rpartition(".")[0], terms, first_name, tuple(aliases))}


def store(fingerprint, *, migrates, core=None, apps=("shop",), **kinds):
    """Store a release. Each further argument is a kind, with declarations from `declared()`."""
    row = {"fingerprint": fingerprint, "core": core or fingerprint, "apps": json.dumps(apps)}
    sql.STORE.row(**row, declarations=json.dumps(kinds), migrates=migrates)
    known.view(fresh=True)


def migrate(fingerprint, **options):
    store(fingerprint, migrates=True, **options)


def add_worker_row(fingerprint):
    Worker.objects.create(id=uuid.uuid4(), release=fingerprint, pid=1, capacity=1, lease=timedelta(hours=1))
    known.view(fresh=True)


def start_worker(fingerprint, **options):
    store(fingerprint, migrates=False, **options)
    add_worker_row(fingerprint)


def stop_workers(fingerprint):
    Worker.objects.filter(release=fingerprint).delete()
    known.view(fresh=True)


def let_pass(duration):
    """Age every release, as if its running workers had gone on for that long."""
    times = ("first_seen_at", "deployed_at", "migrated_at", "worked_at")
    Release.objects.update(**{name: F(name) - duration for name in times})
    sql.MARK_WORKED.execute(limit=100)
    known.view(fresh=True)


@contextlib.contextmanager
def as_worker():
    """Store this process's code as the release of a running worker, and yield its fingerprint."""
    own.store_for_worker(all_kinds())
    try:
        add_worker_row(own.fingerprint())
        yield own.fingerprint()
    finally:
        own.forget()
