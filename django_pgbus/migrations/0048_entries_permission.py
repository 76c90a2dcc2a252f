"""Add the permission to read a stream's entries. No table changes."""

from django.db import migrations

from django_pgbus.migrations._base import OnlineMigration


class Migration(OnlineMigration):
    dependencies = [
        ("pgbus", "0047_awaited_messages"),
    ]

    operations = [
        migrations.AlterModelOptions(
            name="streamlog",
            options={
                "default_permissions": ("view",),
                "permissions": [
                    ("rewind_group", "Can rewind consumer groups"),
                    ("pause_group", "Can pause and resume consumer groups"),
                    ("redrive_entry", "Can redrive failed entries"),
                    ("discard_entry", "Can discard failed entries"),
                    ("override_retention", "Can allow retention to drop unhandled entries"),
                    ("view_stream_entries", "Can view the entries of streams"),
                ],
                "verbose_name": "stream",
                "verbose_name_plural": "streams",
            },
        ),
    ]
