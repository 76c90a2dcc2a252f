"""The table of the project's releases."""

from __future__ import annotations

from django.db import models

from django_pgbus.queues.models import ClockTimestamp


class Release(models.Model):
    """What one version of the project's code declares, as `migrate` or a worker found it. See `releases/known.py`."""

    fingerprint = models.CharField(primary_key=True, max_length=32)
    # A hash of what the discovered modules declare. It is equal for a release's `migrate` and its workers, whereas the
    # fingerprint also covers whatever else a process has imported.
    core = models.CharField(max_length=32)
    apps = models.JSONField()
    declarations = models.JSONField()  # by kind and name
    first_seen_at = models.DateTimeField(db_default=ClockTimestamp())
    deployed_at = models.DateTimeField(db_default=ClockTimestamp())  # orders the releases; each `migrate` renews it
    migrated_at = models.DateTimeField(null=True)
    worked_at = models.DateTimeField(null=True)

    class Meta:
        db_table = "pgbus_releases"
        default_permissions = ()

    def __str__(self) -> str:
        return self.fingerprint
