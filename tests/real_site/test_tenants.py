"""The tests of tenants also pass on the real django-tenants. Its backend needs a process of its own."""

import os
import subprocess
import sys
from importlib.util import find_spec

import pytest

from tests.tiers import ROOT


@pytest.mark.processes
@pytest.mark.timeout(600)
@pytest.mark.needs_session("creates databases of its own")
@pytest.mark.skipif(
    not find_spec("django_tenants") and os.environ.get("PGBUS_SITE") != "1",
    reason="Set PGBUS_SITE=1 to install the site's libraries.",
)
def test_tenants_are_separate_on_django_tenants():
    options = ["-q", "--ds=tests.tenant_settings", "-p", "no:cacheprovider"]
    done = subprocess.run(
        [sys.executable, "-m", "pytest", *options, "tests/test_two_tenants.py", "tests/tenants"],
        cwd=ROOT,
        env={**os.environ, "PGBUS_TEST_SUFFIX": f"tenants_{os.getpid()}", "PGBUS_REPEAT_FILE": ""},
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert "skipped" not in done.stdout
