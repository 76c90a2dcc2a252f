from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    # The index is built concurrently, so that jobs can be enqueued meanwhile. Each step can be repeated after a failure.
    atomic = False

    dependencies = [
        ("pgbus", "0016_result_types"),
    ]

    operations = [
        migrations.RunSQL(
            sql=["ALTER TABLE pgbus_delayed ADD COLUMN IF NOT EXISTS debounce_key text"],
            reverse_sql=["ALTER TABLE pgbus_delayed DROP COLUMN IF EXISTS debounce_key"],
            state_operations=[
                migrations.AddField(
                    model_name="delayed",
                    name="debounce_key",
                    field=models.TextField(editable=False, null=True),
                ),
            ],
        ),
        migrations.RunSQL(
            sql=[
                # An interrupted build leaves an invalid index behind.
                "DROP INDEX CONCURRENTLY IF EXISTS pgbus_delayed_debounce",
                (
                    "CREATE UNIQUE INDEX CONCURRENTLY pgbus_delayed_debounce ON pgbus_delayed (debounce_key) "
                    "WHERE debounce_key IS NOT NULL"
                ),
            ],
            reverse_sql=["DROP INDEX IF EXISTS pgbus_delayed_debounce"],
            state_operations=[
                migrations.AddConstraint(
                    model_name="delayed",
                    constraint=models.UniqueConstraint(
                        condition=models.Q(("debounce_key__isnull", False)),
                        fields=("debounce_key",),
                        name="pgbus_delayed_debounce",
                    ),
                ),
            ],
        ),
        migrations.AlterField(
            model_name="delayed",
            name="reason",
            field=models.CharField(
                choices=[
                    ("scheduled", "scheduled"),
                    ("retry", "waiting for its next attempt"),
                    ("snoozed", "snoozed"),
                    ("owned", "an earlier delivery may still be running"),
                    ("debounced", "debounced"),
                ],
                db_default="scheduled",
                max_length=20,
                verbose_name="reason",
            ),
        ),
        # After a rollback, each debounced job runs once at its due time. This is reversed first, before any table lock.
        migrations.RunSQL(
            sql=migrations.RunSQL.noop,
            reverse_sql=["UPDATE pgbus_delayed SET reason = 'scheduled' WHERE reason = 'debounced'"],
        ),
    ]
