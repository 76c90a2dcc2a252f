"""The migrations of the package."""

from __future__ import annotations

from django.db.migrations.loader import MigrationLoader

OURS = [found for (app, _), found in sorted(MigrationLoader(None).disk_migrations.items()) if app == "pgbus"]
