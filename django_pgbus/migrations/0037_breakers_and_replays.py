"""Record why a circuit breaker opened, and which code has stored each step of a workflow."""

from django.db import models

from django_pgbus.migrations._base import OnlineMigration, RepeatableAddField


class Migration(OnlineMigration):
    atomic = False  # Lock one table at a time.

    dependencies = [
        ("pgbus", "0036_releases"),
    ]

    operations = [
        RepeatableAddField(
            model_name="delayed", name="first_call_at", field=models.DateTimeField(editable=False, null=True)
        ),
        RepeatableAddField(
            model_name="blockedexecution", name="released", field=models.BooleanField(editable=False, null=True)
        ),
        RepeatableAddField(model_name="breaker", name="at_most", field=models.FloatField(null=True)),
        RepeatableAddField(model_name="breaker", name="cause", field=models.JSONField(null=True)),
        RepeatableAddField(model_name="storedstep", name="code_hash", field=models.TextField(null=True)),
    ]
