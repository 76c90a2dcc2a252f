"""
Settings for the test project, also used by mypy and Sphinx. These environment variables change them:

    DATABASE_URL                      Use this server instead of the embedded one.
    PGBUS_TEST_PGDATA                 Keep the embedded server's data in this directory. By default, each run and each
                                      xdist worker gets a temporary directory.
    PGBUS_EMBEDDED=0                  Start no server, for tools that do not need a database.
    PGBUS_TEST_SUFFIX                 Suffix for the test database names, so that several runs can share a server.
    PGBUS_TEST_XID_EPOCH=N            Start a new embedded server as if N * 2^32 transactions had run.
    PGBUS_TEST_THEME                  An admin theme to install: unfold, jazzmin or grappelli.
    PGBUS_TEST_SERVER_SIDE_BINDING=1  Enable psycopg's server-side parameter binding.
    PGBUS_TEST_POOL=1                 Enable psycopg's connection pool.
    PGBUS_TEST_ORDERS                 Path to the file of 6,919 real orders, for a release test of the demo.
    PGBUS_TEST_DIRECT_URL             The server behind the transaction pooler at DATABASE_URL (see tools/pooler).
"""

from __future__ import annotations

import contextlib
import os
import secrets
import sys
import tempfile
from pathlib import Path
from typing import Any

import django
import environ

from tests.support.installed_apps import PGBUS_APPS

env = environ.Env()
sys.path.append(str(Path(__file__).parents[1] / "example_project"))
MEMORY_NEEDED = 4 << 30  # Free bytes required to use /dev/shm. One server uses about a tenth of this.
MADE_FOR = "PGBUS_TEST_PGDATA_MADE_FOR"  # "run" or an xdist worker id. Unset if the user chose the directory.
XID_EPOCH = int(os.environ.get("PGBUS_TEST_XID_EPOCH") or 0)
SERVER = {
    "fsync": "off",
    "synchronous_commit": "off",
    "full_page_writes": "off",
    "max_wal_size": "256MB",
    "max_prepared_transactions": "10",
}


def embedded_server(folder: str | Path, *, keep: bool, xid_epoch: int) -> Any:
    """Return an embedded server, not yet started. A new cluster gets this transaction id epoch."""
    from django_pgbus.embedded import EmbeddedPostgres

    class Server(EmbeddedPostgres):
        def _create_cluster(self) -> None:
            super()._create_cluster()
            if xid_epoch:
                done = self._tool("pg_resetwal", "--epoch", str(xid_epoch), "-D", str(self.cluster))
                if done.returncode:
                    raise RuntimeError(f"pg_resetwal failed:\n{done.stdout}")

    return Server(folder, keep=keep)


def _embedded(name: str) -> dict[str, Any]:
    # Each xdist worker needs its own server, because streams wait for the oldest transaction on the whole server.
    worker = os.environ.get("PYTEST_XDIST_WORKER")
    needs_its_own = worker is not None and os.environ.get(MADE_FOR) == "run"
    keep = "PGBUS_TEST_PGDATA" in os.environ and not needs_its_own
    if not keep:  # Subprocesses inherit both variables, so they share this server.
        os.environ[MADE_FOR] = worker or "run"
        os.environ["PGBUS_TEST_PGDATA"] = str(temporary_server_directory() / f"pgbus-test-{secrets.token_hex(4)}")
    server = embedded_server(os.environ["PGBUS_TEST_PGDATA"], keep=keep, xid_epoch=XID_EPOCH)
    server.start(**SERVER)
    return server.database(name)


def server_is_shared() -> bool:
    """Return whether other xdist workers use the same PostgreSQL server as this process."""
    worker = os.environ.get("PYTEST_XDIST_WORKER")
    return worker is not None and (bool(os.environ.get("DATABASE_URL")) or os.environ.get(MADE_FOR) != worker)


def temporary_server_directory() -> Path:
    """Return the parent directory for a temporary server. Prefer /dev/shm, which halves the startup time."""
    memory = Path("/dev/shm")
    with contextlib.suppress(OSError):
        room = os.statvfs(memory)
        if os.access(memory, os.W_OK) and room.f_bavail * room.f_frsize > MEMORY_NEEDED:
            return memory
    return Path(tempfile.gettempdir())


def _options() -> dict[str, Any]:
    options: dict[str, Any] = {}
    if env.bool("PGBUS_TEST_SERVER_SIDE_BINDING", default=False):
        options["server_side_binding"] = True
    if env.bool("PGBUS_TEST_POOL", default=False):
        options["pool"] = {"min_size": 1, "max_size": 20, "timeout": 10}
    return options


def _database() -> dict[str, Any]:
    if env("DATABASE_URL", default=""):
        return dict(env.db())
    if not env.bool("PGBUS_EMBEDDED", default=True):
        return {"ENGINE": "django.db.backends.postgresql", "HOST": "localhost", "USER": "postgres", "NAME": "postgres"}
    return _embedded("postgres")


def _alias(test_name: str) -> dict[str, Any]:
    suffix = "".join(c if c.isalnum() else "_" for c in env("PGBUS_TEST_SUFFIX", default=""))
    options = {**server.get("OPTIONS", {}), **_options()}
    return {**server, "OPTIONS": options, "TEST": {"NAME": f"{test_name}_{suffix}" if suffix else test_name}}


server = _database()
DATABASES = {"default": _alias("test_pgbus"), "other": _alias("test_pgbus_other")}
if env("PGBUS_TEST_DIRECT_URL", default=""):
    for pooled in DATABASES.values():
        pooled["DISABLE_SERVER_SIDE_CURSORS"] = True
    DATABASES["direct"] = {**env.db("PGBUS_TEST_DIRECT_URL"), "TEST": {"MIRROR": "default"}}

ADMIN_THEME = env.str("PGBUS_TEST_THEME", default="")
CELERY_APPS = ["django_pgbus.contrib.celery", "django_celery_results"]
INSTALLED_APPS = [
    *([ADMIN_THEME] if ADMIN_THEME else []),
    "django.contrib.admin",
    "django.contrib.auth",
    "django.contrib.contenttypes",
    "django.contrib.sessions",
    "django.contrib.messages",
    "django.contrib.staticfiles",
    *PGBUS_APPS,
    *CELERY_APPS,
    "shop",  # the example is tested too
]
# Apps for the workers that tests start. Loading the admin and the shop would take a quarter of their startup time.
WORKER_APPS = [*PGBUS_APPS, "tests.processes.support"]
MIDDLEWARE = [
    "django.middleware.security.SecurityMiddleware",
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.middleware.common.CommonMiddleware",
    "django.middleware.csrf.CsrfViewMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
    "django.contrib.messages.middleware.MessageMiddleware",
    "django.middleware.clickjacking.XFrameOptionsMiddleware",
]
if django.VERSION >= (6,) and not ADMIN_THEME:  # the strictest policy: no inline script or style anywhere
    MIDDLEWARE.insert(1, "django.middleware.csp.ContentSecurityPolicyMiddleware")
    SECURE_CSP = {"default-src": ["'self'"]}
TEMPLATES = [
    {
        "BACKEND": "django.template.backends.django.DjangoTemplates",
        "APP_DIRS": True,
        "OPTIONS": {
            "context_processors": [
                "django.template.context_processors.request",
                "django.contrib.auth.context_processors.auth",
                "django.contrib.messages.context_processors.messages",
            ]
        },
    }
]
ROOT_URLCONF = "tests.urls"
STATIC_URL = "static/"
SECRET_KEY = "only for tests"
ALLOWED_HOSTS = ["*"]
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
USE_TZ = True
SILENCED_SYSTEM_CHECKS = ["pgbus.W016"]  # Test modules may declare transactional workflows on purpose.
TASKS = {"default": {"BACKEND": "django_pgbus.PgbusBackend", "QUEUES": []}}

SHOP_HOME = Path(tempfile.gettempdir()) / "pgbus-test-shop"  # Tests that write files override this.
SHOP_MAIL_FOLDER = str(SHOP_HOME / "mail")
SHOP_GATEWAY_URL = "http://127.0.0.1:9"
SHOP_GRACE_PERIOD = 0
