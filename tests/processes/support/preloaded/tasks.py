import atexit
import os
import random
import socket
import threading
from pathlib import Path

import psycopg
from django.conf import settings
from django.core.cache import caches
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
    case "cache":
        kept_cache = caches["default"]
        kept_cache.set("imported_by", IMPORTED_BY)
    case "subscription":
        import redis

        subscription = redis.Redis.from_url(settings.REDIS_URL).pubsub()
        subscription.subscribe("news")
    case "sentry":
        import sentry_sdk

        sentry_sdk.init(settings.SENTRY_DSN)
        sentry_sdk.capture_message("imported")
        sentry_sdk.flush()
    case "sentry tag":
        import sentry_sdk

        sentry_sdk.set_tag("imported", "yes")


@task
def describes():
    return {"pid": os.getpid(), "imported_by": IMPORTED_BY, "random": random.random()}


@task(pool="process")
def describes_child():
    return describes.call()


@task
def reads_cache():
    return kept_cache.get("imported_by")


@task(pool="process")
def reads_cache_in_child():
    return reads_cache.call()


@task(pool="process")
def tags_child():
    """Return the tags that Sentry has at the start of the job, and set more."""
    scopes = [sentry_sdk.get_isolation_scope(), sentry_sdk.get_current_scope()]
    tags = {}
    for number, scope in enumerate(scopes):
        tags |= scope.apply_to_event({}, {}).get("tags", {})
        scope.set_tag(f"scope {number}", "yes")
    return {"pid": os.getpid(), "tags": tags}
