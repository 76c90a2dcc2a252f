"""The recipe for model changes works with django-pgtrigger, in a project that consists of its examples."""

from __future__ import annotations

import os
import subprocess
import sys
from textwrap import indent

import pytest
from django.db import connection

from tests.support.pages import ROOT, blocks_of, is_of_model_changes

pytestmark = [
    pytest.mark.django_db,
    pytest.mark.needs_session("it creates a database"),
]

DATA_MIGRATION = """
from django.db import migrations

class Migration(migrations.Migration):
    dependencies = [("catalog", "0001_initial")]
    operations = [migrations.RunSQL("INSERT INTO catalog_product (name, cents) VALUES ('Salt', 450)")]
"""
FLUSHING_TESTS = """
from django.test import TransactionTestCase
from catalog.models import Product
from catalog.streams import changes

class Flushing(TransactionTestCase):
    def test_payloads(self):
        before = changes.head()
        id = Product.objects.create(name="Tea", cents=1).pk
        Product.objects.filter(pk=id).update(cents=2)
        Product.objects.filter(pk=id).delete()
        self.assertEqual([entry.payload for entry in changes.read(after=before)], [
            {"id": id, "operation": "INSERT", "changed": ["cents", "id", "name"]},
            {"id": id, "operation": "UPDATE", "changed": ["cents"]},
            {"id": id, "operation": "DELETE", "changed": ["cents", "id", "name"]},
        ])

    test_after_a_flush = test_payloads
"""


@pytest.mark.parametrize("migrates", [True, False])
def test_the_examples_pass_their_tests(tmp_path, migrates):
    def manage(*arguments):
        variables = os.environ | {"DJANGO_SETTINGS_MODULE": "settings", "PYTHONPATH": str(ROOT)}
        command = [sys.executable, "-m", "django", *arguments]
        done = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stderr

    database = {name: connection.settings_dict[name] for name in ("ENGINE", "NAME", "USER", "PASSWORD", "HOST", "PORT")}
    database["TEST"] = {"NAME": f"test_model_changes_{os.getpid()}", "MIGRATE": migrates}
    blocks = filter(is_of_model_changes, blocks_of("guides/recipes.md"))
    files = {block.mark.removeprefix("file: "): block.text for block in blocks}
    addition = files.pop("migration")
    files |= {
        "settings.py": f"DATABASES = {{'default': {database!r}}}\nSECRET_KEY = 'test'\n"
        "INSTALLED_APPS = ['catalog', 'pgtrigger', 'django_pgbus']",
        "catalog/__init__.py": "",
        "catalog/test_flushing.py": FLUSHING_TESTS,
    }
    (tmp_path / "catalog").mkdir()
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    if migrates:
        manage("makemigrations", "catalog")
        initial = tmp_path / "catalog/migrations/0001_initial.py"
        initial.write_text(initial.read_text() + indent(addition, "    "))
        initial.with_name("0002_data.py").write_text(DATA_MIGRATION)
    assert "Ran 3 tests" in manage("test", "--noinput")
