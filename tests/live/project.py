"""
A small Django project that serves live updates. `servers.py` runs it as `python -m tests.live.project`.

Its views use the database as real ones do: each request runs in a transaction and loads its session and its user.
"""

from __future__ import annotations

import json
import sys
from importlib import resources
from typing import Any
from wsgiref import simple_server

import django
from django.conf import settings
from django.core.asgi import get_asgi_application
from django.core.management import call_command
from django.core.signals import setting_changed
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse
from django.urls import path

from tests.support.installed_apps import PGBUS_APPS

urlpatterns = []


def page(request):
    """Return a page that is long enough for GZipMiddleware."""
    return HttpResponse(f"<!doctype html><title>Live</title><p>{request.user.username}</p>{' ' * 500}")


def job_events(request, job_id):
    from django_pgbus import live

    return live.job_response(request, job_id)


def stream_events(request, name):
    from django_pgbus import live

    return live.stream_response(
        request, name, render=lambda entry: None if entry.payload == "hidden" else entry.payload
    )


def script(request):
    source = resources.files("django_pgbus") / "static/pgbus/live.js"
    return HttpResponse(source.read_text(), content_type="text/javascript")


def log_in(request):
    from django.contrib import auth

    auth.login(request, auth.get_user_model().objects.get_or_create(username="customer")[0])
    return HttpResponse(request.session.session_key)


def add_order(request):
    """Store the next number and append it, in one transaction. Groups stand in for a model of orders."""
    from django.contrib.auth.models import Group

    from django_pgbus import Stream

    order = Group.objects.create(name=str(Group.objects.count() + 1))
    Stream("orders").append(int(order.name))
    return HttpResponse(order.name)


def order_list(request):
    """Return the live list of the guide, with the guide's script."""
    from django.contrib.auth.models import Group

    from django_pgbus import live
    from tests.support.pages import blocks_of

    (follow,) = [block.text for block in blocks_of("guides/live-updates.md") if '"#orders"' in block.text]
    after = live.position("orders")
    return HttpResponse(f"""<!doctype html><title>Orders</title><script src="/live.js"></script>
        <ul id="orders" data-events="/events/streams/orders/?after={after}"></ul>
        <script>
          window.orders = {sorted(int(order.name) for order in Group.objects.all())};
          const showOrder = (order) => orders.includes(order) || orders.push(order);
          {follow}
        </script>""")


def configure(request):
    """Change the client limit and the intervals, so that tests with different needs can share a process."""
    from django_pgbus.live import hub

    values = json.loads(request.body)
    settings.PGBUS = {"LIVE_MAX_CLIENTS": values.pop("LIVE_MAX_CLIENTS")}
    setting_changed.send(None, setting="PGBUS", value=settings.PGBUS, enter=True)
    for name, value in values.items():
        assert hasattr(hub, name), name
        setattr(hub, name, value)
    return HttpResponse()


def set_up(database: dict[str, Any], secret_key: str) -> None:
    settings.configure(
        ALLOWED_HOSTS=["127.0.0.1"],
        DATABASES={"default": {**database, "ATOMIC_REQUESTS": True}},
        INSTALLED_APPS=[
            "django.contrib.auth",
            "django.contrib.contenttypes",
            "django.contrib.sessions",
            *PGBUS_APPS,
        ],
        LOGGING={
            "version": 1,
            "disable_existing_loggers": False,
            "handlers": {"console": {"class": "logging.StreamHandler"}},
            "root": {"handlers": ["console"]},
        },
        MIDDLEWARE=[
            "django.middleware.gzip.GZipMiddleware",
            "django.contrib.sessions.middleware.SessionMiddleware",
            "django.middleware.common.CommonMiddleware",
            "django.contrib.auth.middleware.AuthenticationMiddleware",
        ],
        ROOT_URLCONF=__name__,
        SECRET_KEY=secret_key,
        TASKS={"default": {"BACKEND": "django_pgbus.PgbusBackend", "QUEUES": []}},
    )
    django.setup()
    from django.contrib.auth.decorators import login_required

    urlpatterns[:] = [
        path("", login_required(page)),
        path("events/jobs/<job_id>/", login_required(job_events)),
        path("events/streams/<name>/", login_required(stream_events)),
        path("live.js", script),
        path("login/", log_in),
        path("orders/", login_required(order_list)),
        path("orders/add/", add_order),
        path("configure/", configure),
    ]


def migrate() -> None:
    from django_pgbus import Stream

    call_command("migrate", verbosity=0)
    Stream("orders").ensure()


def run_gunicorn(application: Any, **options: Any) -> None:
    from gunicorn.app.base import BaseApplication

    class Gunicorn(BaseApplication):
        def load_config(self):
            # With these timeouts, a test fails before gunicorn kills a worker that does not stop.
            for name, value in {
                "control_socket_disable": True,
                "timeout": 600,
                "graceful_timeout": 600,
                **options,
            }.items():
                self.cfg.set(name, value)

        def load(self):
            return application

    Gunicorn().run()


def serve(kind: str, port: int, **options: Any) -> None:
    if kind.startswith("gunicorn:"):
        worker = kind.removeprefix("gunicorn:")
        application = get_wsgi_application() if worker == "sync" else get_asgi_application()
        run_gunicorn(application, bind=f"127.0.0.1:{port}", worker_class=worker, **options)
    elif kind == "wsgi":
        simple_server.WSGIServer.request_queue_size = 64
        simple_server.make_server("127.0.0.1", port, get_wsgi_application()).serve_forever()  # It has one thread.
    else:
        import uvicorn

        uvicorn.run(get_asgi_application(), host="127.0.0.1", port=port, lifespan="off", **options)


if __name__ == "__main__":
    options = json.load(sys.stdin)
    set_up(options["database"], options["secret_key"])
    if options["kind"] == "migrate":
        migrate()
    else:
        serve(options["kind"], options["port"], **options["server"])
