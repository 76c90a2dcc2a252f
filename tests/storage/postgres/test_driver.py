"""A project without a usable psycopg 3 fails at start-up with the check id."""

import subprocess
import sys
from pathlib import Path

import pytest

SETUP = """
import sys
import django
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured

sys.modules["psycopg"] = None  # Importing it raises ImportError, as it does without libpq.
settings.configure(INSTALLED_APPS=["django_pgbus"], DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3"}})
try:
    django.setup()
except ImproperlyConfigured as error:
    print(error)
"""


@pytest.mark.processes
def test_missing_psycopg_is_reported_as_e003():
    done = subprocess.run([sys.executable, "-c", SETUP], cwd=Path(__file__).parents[2], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    assert "pgbus.E003" in done.stdout
