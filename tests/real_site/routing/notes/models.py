from django.db import models


class Note(models.Model):  # noqa: DJ008
    text = models.TextField()
