"""The layers in `pyproject.toml` hold, and import-linter detects violations."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

from django_pgbus.features import FEATURES

ROOT = Path(__file__).parents[2]
LINT_IMPORTS = "from importlinter.cli import lint_imports_command; lint_imports_command()"


def lint(folder: Path) -> tuple[int, str]:
    """Return the exit code and the report of import-linter for the package in `folder`."""
    done = subprocess.run(
        [sys.executable, "-P", "-c", LINT_IMPORTS, "--no-cache"],
        cwd=folder,
        capture_output=True,
        text=True,
        check=False,
    )
    return done.returncode, re.sub(r"\s+", " ", done.stdout + done.stderr)


def test_imports_point_downward():
    code, report = lint(ROOT)
    assert code == 0, report
    assert "9 kept, 0 broken" in report


def test_the_contracts_list_every_feature():
    contracts = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["importlinter"]["contracts"]
    (engine,) = (contract for contract in contracts if contract["id"] == "engine")
    with_own_contract = {"limits.breakers", "tasks.failure_tasks"}
    assert engine["forbidden_modules"] == [f"django_pgbus.{name}" for name in FEATURES if name not in with_own_contract]

    (worker,) = (contract for contract in contracts if contract["id"] == "worker")
    optional_features = set(FEATURES) - {"limits", "events", "streams"}
    assert {f"django_pgbus.{feature}" for feature in optional_features} <= set(worker["forbidden_modules"])


# (file, added line, part of the report)
VIOLATIONS = [
    ("storage/queues/queue.py", "import django_pgbus.worker", "storage is not allowed to import django_pgbus.worker"),
    ("conf.py", "import django_pgbus.exceptions", "conf is not allowed to import django_pgbus.exceptions"),
    ("services/__init__.py", "", "not listed as layers: - django_pgbus.services"),
    (
        "storage/jobs/end.py",
        "import django_pgbus.runtime.progress.sql",
        "jobs is not allowed to import django_pgbus.runtime.progress",
    ),
    ("events/topics.py", "import django_pgbus.streams", "events is not allowed to import django_pgbus.streams"),
    (
        "runtime/progress/store.py",
        "import django_pgbus.operations.doctor.checklist",
        "runtime is not allowed to import django_pgbus.operations",
    ),
    (
        "storage/postgres/values.py",
        "import django_pgbus.storage.formats",
        "postgres is not allowed to import django_pgbus.storage.formats",
    ),
    (
        "runtime/patches.py",
        "import django_pgbus.runtime.log",
        "patches is not allowed to import django_pgbus.runtime.log",
    ),
    (
        "operations/reporting/keys.py",
        "import django_pgbus.operations.actions",
        "reporting is not allowed to import django_pgbus.operations.actions",
    ),
    (
        "tasks/lookup.py",
        "import django_pgbus.tasks.failure_tasks.hooks",
        "lookup is not allowed to import django_pgbus.tasks.failure_tasks",
    ),
    (
        "limits/parking.py",
        "import django_pgbus.limits.breakers.state",
        "parking is not allowed to import django_pgbus.limits.breakers",
    ),
    ("worker/run.py", "import django_pgbus.batches.batch", "worker is not allowed to import django_pgbus.batches"),
    (
        "storage/queues/wake.py",
        "import django_pgbus.storage.queues.models",
        "wake is not allowed to import django_pgbus.storage.queues.models",
    ),
    (
        "exceptions.py",
        "def late():\n    import django_pgbus.worker.models",
        "tasks is not allowed to import django_pgbus.worker.models",
    ),
]


def test_each_kind_of_violation_is_detected(tmp_path):
    shutil.copy(ROOT / "pyproject.toml", tmp_path)
    shutil.copytree(ROOT / "django_pgbus", tmp_path / "django_pgbus", ignore=shutil.ignore_patterns("__pycache__"))
    for file, line, _ in VIOLATIONS:
        path = tmp_path / "django_pgbus" / file
        path.parent.mkdir(exist_ok=True)
        with path.open("a") as out:
            out.write(f"\n{line}\n")
    code, report = lint(tmp_path)
    assert code == 1
    assert "0 kept, 9 broken" in report
    assert [complaint for _, _, complaint in VIOLATIONS if complaint not in report] == []
