"""Settings for the workers that these tests start: the suite's settings plus the test's overrides."""

from __future__ import annotations

import json
import os

from tests.settings import *  # noqa: F403
from tests.settings import WORKER_APPS

_said = json.loads(os.environ.get("PGBUS_TEST_WORKER", "{}"))

INSTALLED_APPS = WORKER_APPS
ROOT_URLCONF = None
DATABASES = {**DATABASES, "default": _said["database"]} if "database" in _said else DATABASES  # noqa: F405
PGBUS = _said.get("pgbus", {})
if os.environ.get("PGBUS_TEST_LISTEN") == "direct":  # Listen on a connection that bypasses the pooler.
    DATABASES["direct"]["NAME"] = DATABASES["default"]["NAME"]
    PGBUS = {"LISTEN_DATABASE": "direct", **PGBUS}
TIME_ZONE = "Europe/Madrid"
LANGUAGE_CODE = "en"
globals().update(_said.get("settings", {}))

# Internal intervals that apps.py patches at startup.
HARD_MARGIN = _said.get("hard_margin")
SWEEP_EVERY = _said.get("sweep_every")
KEEPS_BUFFER = _said.get("keeps_buffer")
LOGS_DRAIN = _said.get("logs_drain")
