"""The tools and user projects import the package before Django's settings are configured."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[2]
# Django loads these after django.setup(), and they define or import models.
NEED_SETTINGS = {"admin", "fixtures", "migrations", "models", "templatetags", "urls", "views"}


def test_modules_without_models_import_without_settings():
    paths = (path.relative_to(ROOT).with_suffix("") for path in sorted((ROOT / "django_pgbus").rglob("*.py")))
    modules = [".".join(path.parts).removesuffix(".__init__") for path in paths if NEED_SETTINGS.isdisjoint(path.parts)]
    modules = [name for name in modules if name.split(".")[2:] != ["apps"]]  # loaded by PgbusConfig.ready()
    modules.remove("django_pgbus.contrib.celery.running")  # It declares a task, and only workers load it.
    assert "django_pgbus.worker.process" in modules
    environment = {name: value for name, value in os.environ.items() if name != "DJANGO_SETTINGS_MODULE"}
    done = subprocess.run(
        [sys.executable, "-c", f"import {', '.join(modules)}"],
        cwd=ROOT,
        env=environment,
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, done.stderr
