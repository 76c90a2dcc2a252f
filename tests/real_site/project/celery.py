from celery import Celery
from django.conf import settings

app = Celery("site")
app.config_from_object("django.conf:settings", namespace="CELERY")

if "structlog" in settings.NEIGHBOURS:
    from django_structlog.celery.steps import DjangoStructLogInitStep

    app.steps["worker"].add(DjangoStructLogInitStep)
