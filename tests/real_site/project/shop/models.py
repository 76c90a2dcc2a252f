from django.db import models


class Effect(models.Model):
    feature = models.TextField()
    value = models.JSONField()

    def __str__(self):
        return f"{self.feature}: {self.value}"
