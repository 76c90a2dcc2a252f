from __future__ import annotations

from celery import Celery

app = Celery("differential")
app.config_from_object("django.conf:settings", namespace="CELERY")
