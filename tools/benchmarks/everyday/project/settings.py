"""Django's defaults, plus the one app and backend that the queue under test needs."""

from __future__ import annotations

import json
import os

import django

EVERYDAY = json.loads(os.environ["BENCH_EVERYDAY"])

SECRET_KEY = "only for benchmarks"
USE_TZ = True
TIME_ZONE = "UTC"
INSTALLED_APPS = [
    "django.contrib.contenttypes",
    "django.contrib.auth",
    *(["django_tasks"] if django.VERSION < (6,) else []),
    *EVERYDAY["apps"],
    "tools.benchmarks.everyday.project",
]
DATABASES = {"default": EVERYDAY["database"]}
if EVERYDAY["backend"]:
    TASKS = {"default": EVERYDAY["backend"]}
if EVERYDAY["broker"] == "pgbus://":
    PGBUS = {"CELERY_APP": "tools.benchmarks.everyday.project.jobs"}
