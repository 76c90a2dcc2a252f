"""A Celery app with periodic tasks, for real processes."""

from celery import Celery

app = Celery("beat", broker="pgbus://", include=["tests.contrib.celery.beat_entries"])
app.config_from_object("django.conf:settings", namespace="CELERY")


@app.on_after_configure.connect
def add_configured(sender, **kwargs):
    sender.add_periodic_task(1, sender.signature("tick", ["configured"]), name="configured")
