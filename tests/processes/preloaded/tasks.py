import atexit
import os
import random
import socket
import threading
from pathlib import Path

import psycopg
from django.conf import settings
from django.db import connection

from django_pgbus import task

IMPORTED_BY = os.getpid()


def start_thread():
    threading.Thread(target=threading.Event().wait, name="flusher", daemon=True).start()


match getattr(settings, "ON_IMPORT", None):
    case "harmless things":
        connection.ensure_connection()
        start_thread()
        os.register_at_fork(after_in_child=start_thread)
        atexit.register(lambda: Path(f"exit of {os.getpid()}").touch())
        socket.setdefaulttimeout(30)
    case "thread":
        start_thread()
    case "connection":
        kept = psycopg.connect(**connection.get_connection_params())
    case "sentry":
        import sentry_sdk

        sentry_sdk.init(settings.SENTRY_DSN)
        sentry_sdk.capture_message("imported")
        sentry_sdk.flush()


@task
def describes():
    return {"pid": os.getpid(), "imported_by": IMPORTED_BY, "random": random.random()}


@task(pool="process")
def describes_child():
    return describes.call()
