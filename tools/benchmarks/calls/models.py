from django.db import models


class Row(models.Model):
    """The two-column table of the floors."""

    number = models.IntegerField()

    def __str__(self) -> str:
        return str(self.number)
