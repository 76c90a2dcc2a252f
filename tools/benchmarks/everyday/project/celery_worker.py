"""Start Celery's worker in this project."""

from __future__ import annotations

import sys

import django

if __name__ == "__main__":
    django.setup()
    from tools.benchmarks.everyday.project.jobs import app

    app.worker_main(["worker", *sys.argv[1:]])
