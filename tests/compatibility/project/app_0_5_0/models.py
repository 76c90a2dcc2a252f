from django.db import models


class Row(models.Model):
    id = models.UUIDField(primary_key=True)

    class Meta:
        db_table = "app_rows"
        managed = False

    def __str__(self):
        return str(self.id.int)
