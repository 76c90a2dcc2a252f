"""The Celery app of these tests. It imports every module of this folder whose name ends in `tasks`."""

from pathlib import Path

from celery import Celery

app = Celery(
    "tests", include=[f"tests.contrib.celery.{file.stem}" for file in sorted(Path(__file__).parent.glob("*tasks.py"))]
)
app.config_from_object("django.conf:settings", namespace="CELERY")
app.conf.update(broker_url="pgbus://", result_backend="django-db")
