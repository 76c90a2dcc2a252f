from logging.config import dictConfig

from celery import Celery
from celery.signals import setup_logging
from django.conf import settings

app = Celery("template")
app.config_from_object("django.conf:settings", namespace="CELERY")


@setup_logging.connect
def configure_loggers(**kwargs):
    dictConfig(settings.LOGGING)


app.autodiscover_tasks()
