"""The shop as an ASGI application, which keeps the responses with live updates open."""

import os

from django.conf import settings
from django.contrib.staticfiles.handlers import ASGIStaticFilesHandler
from django.core.asgi import get_asgi_application

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings")
os.environ.setdefault("CONN_MAX_AGE", "0")  # Each request has its own thread, so its connection cannot be reused.
application = get_asgi_application()
if settings.DEBUG:  # Serve static files, as `runserver` does.
    application = ASGIStaticFilesHandler(application)
