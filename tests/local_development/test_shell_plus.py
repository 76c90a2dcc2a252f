"""The check for hidden models agrees with django-extensions' `shell_plus`."""

from __future__ import annotations

import json
from importlib.util import find_spec

import pytest

pytestmark = [
    pytest.mark.processes,
    pytest.mark.skipif(not find_spec("django_extensions"), reason="django-extensions is not installed"),
]

RESOLVERS = "django_extensions.collision_resolvers"
CASES = [
    ({}, True),
    ({"SHELL_PLUS_DONT_LOAD": ["django_pgbus"]}, False),
    ({"SHELL_PLUS_DONT_LOAD": ["django_pgbus.Message"]}, False),
    ({"SHELL_PLUS_DONT_LOAD": ["pgbus"]}, True),
    ({"SHELL_PLUS_DONT_LOAD": ["*"]}, False),
    ({"SHELL_PLUS_MODEL_ALIASES": {"queues": {"Message": "Job"}}}, False),
    ({"SHELL_PLUS_APP_PREFIXES": {"queues": "pgbus"}}, False),
    ({"SHELL_PLUS_APP_PREFIXES": {"django_pgbus": "pgbus"}}, True),
    ({"SHELL_PLUS_MODEL_IMPORTS_RESOLVER": f"{RESOLVERS}.InstalledAppsOrderCR"}, False),
    ({"SHELL_PLUS_MODEL_IMPORTS_RESOLVER": f"{RESOLVERS}.FullPathCR"}, True),
]
COMPARE = f"""
import json
from django.core.checks import run_checks
from django.core.management.color import no_style
from django.test import override_settings
from django_extensions.management.shells import import_objects
from django_pgbus.models import Message

for values, _ in {CASES}:
    with override_settings(**values):
        is_hidden = import_objects(dict(quiet_load=True), no_style()).get("Message") is Message
        warns = any(one.id == "pgbus.W033" and "app.Message" in one.msg for one in run_checks())
        print(json.dumps([is_hidden, warns]))
with override_settings(SHELL_PLUS_MODEL_IMPORTS_RESOLVER="absent.Resolver"):
    run_checks()
"""


def test_a_check_warns_exactly_if_shell_plus_hides_a_model(project):
    project.configure("INSTALLED_APPS[-2:] = ['django_extensions', 'app', 'django_pgbus']")
    project.write("app/models.py", "from django.db import models\nclass Message(models.Model): pass")
    lines = project.manage("shell", "-v0", "-c", COMPARE).splitlines()
    assert [json.loads(line) for line in lines] == [[is_hidden, is_hidden] for _, is_hidden in CASES]
