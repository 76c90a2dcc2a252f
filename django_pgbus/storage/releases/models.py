"""The table of the project's releases."""

from __future__ import annotations

from django.db import models

from django_pgbus.storage.queues.models import ClockTimestamp


class Release(models.Model):
    """What one version of the project's code declares, as `migrate` or a worker found it. See `known.py`."""

    fingerprint = models.CharField(primary_key=True, max_length=32)
    # A hash of what the discovered modules declare. It is equal for a release's `migrate` and its workers, whereas the
    # fingerprint also covers whatever else a process has imported.
    core = models.CharField(max_length=32)
    apps = models.JSONField()  # the names of the installed apps, which tell apart projects that share the database
    declarations = models.JSONField()  # by kind and name
    first_seen_at = models.DateTimeField(db_default=ClockTimestamp())
    # Orders the releases. Each `migrate` of this release sets it to now. A worker that inserts the row copies it from the
    # newest release with the same `core`, if there is one, so that old code does not look like a new deploy.
    deployed_at = models.DateTimeField(db_default=ClockTimestamp())
    # When `migrate` last stored this release. Unlike `deployed_at`, it is NULL if only workers have stored it.
    migrated_at = models.DateTimeField(null=True)
    # When a worker was last known to run this release, or NULL if none has. It is renewed every few minutes while one does.
    worked_at = models.DateTimeField(null=True)
    # For the id of each supervisor that has lately replaced a process of this release: until when that keeps it live.
    replacements = models.JSONField(null=True)

    class Meta:
        db_table = "pgbus_releases"
        default_permissions = ()

    def __str__(self) -> str:
        return self.fingerprint
