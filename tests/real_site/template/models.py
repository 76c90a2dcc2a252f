from django.conf import settings
from django.db import models


class Effect(models.Model):
    kind = models.TextField()
    value = models.TextField()
    stage = models.TextField(default=settings.STAGE)  # of the process that had the effect

    def __str__(self):
        return f"{self.kind}: {self.value}"
