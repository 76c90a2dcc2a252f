"""The rows that the transactional handler updates."""

from django.db import models


class Account(models.Model):
    id = models.IntegerField(primary_key=True)
    entries = models.IntegerField(default=0)

    class Meta:
        db_table = "bench_accounts"
        managed = False

    def __str__(self) -> str:
        return str(self.id)
