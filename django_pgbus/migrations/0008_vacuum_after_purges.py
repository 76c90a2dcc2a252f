from django.db import migrations

# Purges take from one end of these tables' indexes while rows come at the other, and a page is used again only after a
# vacuum. As PostgreSQL comes, that waits until a fifth of the rows are dead.
PURGED = ("pgbus_archive", "pgbus_processed_events")


class Migration(migrations.Migration):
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
