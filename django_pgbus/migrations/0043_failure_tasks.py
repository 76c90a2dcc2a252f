"""Index the discarded jobs whose `on_failure` task has yet to be enqueued. The index is normally empty."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration

HAS_FLAG = """constraints::text ~ '"on_failure_pending": true'"""


class Migration(OnlineMigration):
    # The index is built concurrently, so that jobs can finish meanwhile. Each step can be repeated after a failure.
    atomic = False

    dependencies = [
        ("pgbus", "0042_index_of_parked_queues"),
    ]

    operations = [
        migrations.RunSQL(
            sql=[
                # An interrupted build leaves an invalid index behind.
                "DROP INDEX CONCURRENTLY IF EXISTS pgbus_archive_on_failure",
                (
                    "CREATE INDEX CONCURRENTLY pgbus_archive_on_failure ON pgbus_archive (id) "
                    f"WHERE outcome = 'discarded' AND note IN ('', 'expired') AND {HAS_FLAG}"
                ),
            ],
            reverse_sql=["DROP INDEX IF EXISTS pgbus_archive_on_failure"],
            state_operations=[
                migrations.AddIndex(
                    model_name="archived",
                    index=models.Index(
                        condition=models.Q(
                            ("outcome", "discarded"),
                            ("note__in", ["", "expired"]),
                            ("constraints__regex", '"on_failure_pending": true'),
                        ),
                        fields=["id"],
                        name="pgbus_archive_on_failure",
                    ),
                ),
            ],
        ),
    ]
