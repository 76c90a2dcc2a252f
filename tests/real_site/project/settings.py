"""The site's settings. Each neighbour is set up as its quick start says; `harness.py` supplies the addresses."""

import json
import os

from tests.support.installed_apps import PGBUS_APPS

NEIGHBOURS = os.environ["SITE_NEIGHBOURS"].split()
COLLECTOR = os.environ["SITE_COLLECTOR"]
POOL = os.environ.get("SITE_POOL")  # By default, Celery's tasks run in children and the others in threads.

SECRET_KEY = "only for tests"
ALLOWED_HOSTS = ["127.0.0.1"]
ROOT_URLCONF = "tests.real_site.project.urls"
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
DATABASES = {"default": json.loads(os.environ["SITE_DATABASE"])}
INSTALLED_APPS = [
    *PGBUS_APPS,
    "django_pgbus.contrib.celery",
    "django_celery_results",
    "tests.real_site.project.shop",
]
MIDDLEWARE = ["django.middleware.common.CommonMiddleware"]
TASKS = {"default": {"BACKEND": "django_pgbus.PgbusBackend", "QUEUES": []}}
PGBUS = {"CELERY_APP": "tests.real_site.project.celery"}
CELERY_BROKER_URL = "pgbus://"
CELERY_RESULT_BACKEND = "django-db"

if POOL == "thread":
    CELERY_WORKER_POOL = "threads"
if POOL == "process":
    PGBUS["POOL"] = "process"

if "sentry" in NEIGHBOURS:
    import sentry_sdk

    sentry_sdk.init(dsn=f"http://key@{COLLECTOR}/1")

if "elastic" in NEIGHBOURS:
    INSTALLED_APPS += ["elasticapm.contrib.django"]
    ELASTIC_APM = {"SERVICE_NAME": "site", "SERVER_URL": f"http://{COLLECTOR}", "CLOUD_PROVIDER": "none"}

if "structlog" in NEIGHBOURS:
    import structlog

    INSTALLED_APPS += ["django_structlog"]
    MIDDLEWARE += ["django_structlog.middlewares.RequestMiddleware"]
    DJANGO_STRUCTLOG_CELERY_ENABLED = True
    LOGGING = {
        "version": 1,
        "disable_existing_loggers": True,
        "formatters": {
            "json": {"()": structlog.stdlib.ProcessorFormatter, "processor": structlog.processors.JSONRenderer()}
        },
        "handlers": {"console": {"class": "logging.StreamHandler", "formatter": "json"}},
        "loggers": {"django_structlog": {"handlers": ["console"], "level": "INFO"}},
    }
    structlog.configure(
        processors=[
            structlog.contextvars.merge_contextvars,
            structlog.stdlib.filter_by_level,
            structlog.processors.TimeStamper(fmt="iso"),
            structlog.stdlib.add_logger_name,
            structlog.stdlib.add_log_level,
            structlog.stdlib.PositionalArgumentsFormatter(),
            structlog.processors.StackInfoRenderer(),
            structlog.processors.format_exc_info,
            structlog.processors.UnicodeDecoder(),
            structlog.stdlib.ProcessorFormatter.wrap_for_formatter,
        ],
        logger_factory=structlog.stdlib.LoggerFactory(),
        cache_logger_on_first_use=True,
    )

if "replica" in NEIGHBOURS:
    # The same database, read-only, so that a write which is routed to the replica fails.
    DATABASES["replica"] = {**DATABASES["default"], "OPTIONS": {"options": "-c default_transaction_read_only=on"}}
    DATABASES["default"]["ATOMIC_REQUESTS"] = True
    DATABASE_ROUTERS = ["tests.real_site.project.routers.PrimaryReplicaRouter"]

if "comments" in NEIGHBOURS:
    from django.db.backends.signals import connection_created

    from tests.support.commenting import comment_every_query

    connection_created.connect(comment_every_query)
