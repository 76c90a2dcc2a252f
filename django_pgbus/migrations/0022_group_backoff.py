"""Record that a consumer group is backing off because its handler raised TryLater."""

from django.db import migrations, models

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0021_index_of_awaited_keys"),
    ]

    operations = [
        migrations.AddField(
            model_name="consumergroup",
            name="backoff_since",
            field=models.DateTimeField(editable=False, null=True),
        ),
        migrations.AddField(
            model_name="consumergroup",
            name="backoff_until",
            field=models.DateTimeField(editable=False, null=True),
        ),
        migrations.AddField(
            model_name="consumergroup",
            name="backoff_tries",
            field=models.IntegerField(db_default=0, editable=False),
        ),
        migrations.AddField(
            model_name="consumergroup",
            name="backoff_reason",
            field=models.TextField(db_default="", editable=False),
        ),
    ]
