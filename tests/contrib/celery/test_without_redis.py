"""The `celery` extra does not install a Redis client, so pgbus must not need one."""

import subprocess
import sys

PROGRAM = """
import importlib, pkgutil, sys

sys.modules["redis"] = None

import django
from django.conf import settings

settings.configure(INSTALLED_APPS=["django_pgbus", "django_pgbus.contrib.celery"])
django.setup()

from django_pgbus.contrib import celery

for module in pkgutil.iter_modules(celery.__path__, f"{celery.__name__}."):
    importlib.import_module(module.name)
"""


def test_every_module_imports_without_redis():
    done = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
