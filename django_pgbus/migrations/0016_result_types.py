"""Add the column for the types of a return value. It is nullable and has no default, so the table is not rewritten."""

from django.db import migrations

import django_pgbus.queues.models
from django_pgbus.migrations._base import FINISH_JOBS, JOBS, OnlineMigration, RollbackGuard, has_member


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0015_progress_and_timed_pauses"),
    ]

    rollback_guards = [
        # Older workers ignore these members. They would pass a Decimal as a string, or run a job without its tenant.
        RollbackGuard(
            JOBS,
            has_member("payload", "types", "options", "context"),
            "jobs or dead letters with typed arguments, an expiry, options of using() or middleware context",
            FINISH_JOBS,
        ),
        RollbackGuard(
            "pgbus_batches",
            """finished_at IS NULL AND callbacks::text ~ '"(options|context)": *["{]'""",
            "unfinished batches whose callbacks have options or middleware context",
            "Let them finish or discard their jobs.",
        ),
    ]

    operations = [
        migrations.AddField(
            model_name="archived",
            name="result_types",
            field=django_pgbus.queues.models.JsonDocument(null=True, verbose_name="result types"),
        ),
    ]
