"""A Celery project in the shape of the common project template. `test_switch.py` moves it between brokers."""

from tests.real_site.template.celery_app import app as celery_app

__all__ = ["celery_app"]
