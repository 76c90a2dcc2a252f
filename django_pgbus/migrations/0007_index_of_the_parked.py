from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0006_run_now_permission"),
    ]

    operations = [
        migrations.RemoveIndex(
            model_name="blockedexecution",
            name="pgbus_blocked_line",
        ),
        migrations.AddIndex(
            model_name="blockedexecution",
            index=models.Index(
                models.F("waits_for"),
                models.F("key"),
                models.F("due_at"),
                models.OrderBy(models.F("priority"), descending=True),
                models.F("id"),
                condition=models.Q(("waits_for__isnull", False)),
                name="pgbus_blocked_line",
            ),
        ),
    ]
