from django.db import migrations

from django_pgbus.migrations._base import OnlineMigration

# Purges take from one end of these tables' indexes while rows come at the other, and a page is used again only after a
# vacuum. As PostgreSQL comes, that waits until a fifth of the rows are dead.
PURGED = ("pgbus_archive", "pgbus_processed_events")


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0007_index_of_the_parked"),
    ]

    operations = [
        migrations.RunSQL(
            sql=f"ALTER TABLE {table} SET (autovacuum_vacuum_scale_factor = 0.05)",
            reverse_sql=f"ALTER TABLE {table} RESET (autovacuum_vacuum_scale_factor)",
        )
        for table in PURGED
    ]
