"""
Measure what pgbus adds to `django.setup()` in a bare project with the admin.

    python3 dev.py run tools/benchmarks/startup.py [--runs 21]

Processes with and without the app alternate, with warm .pyc files. Each reports the CPU time of its `django.setup()`.
"""

from __future__ import annotations

import argparse
import json
import os
import statistics
import subprocess
import sys
from typing import Any

PROGRAM = """
import json, sys, time
import django
from django.conf import settings

contrib = ["admin", "auth", "contenttypes", "sessions", "messages", "staticfiles"]
settings.configure(
    INSTALLED_APPS=[f"django.contrib.{name}" for name in contrib] + sys.argv[1:],
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "unused"}},
    TASKS={"default": {"BACKEND": "django_pgbus.PgbusBackend"}},
)
began = time.process_time()
django.setup()
print(json.dumps({"seconds": time.process_time() - began, "modules": list(sys.modules)}))
"""


def set_up(*apps: str) -> dict[str, Any]:
    """Run `django.setup()` in a new process, and return its CPU `seconds` and the names of all loaded `modules`."""
    unwanted = ("PYTHONDONTWRITEBYTECODE", "DJANGO_SETTINGS_MODULE")
    environment = {name: value for name, value in os.environ.items() if name not in unwanted}
    return json.loads(subprocess.check_output([sys.executable, "-c", PROGRAM, *apps], env=environment))


def main() -> None:
    """Print the median CPU times, and the median of the pairs' ratios."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, default=21)
    runs = parser.parse_args().runs
    ours = [name for name in set_up("django_pgbus")["modules"] if name.startswith("django_pgbus")]
    pairs = [(set_up()["seconds"], set_up("django_pgbus")["seconds"]) for _ in range(runs)]
    bare, installed = (statistics.median(times) * 1000 for times in zip(*pairs, strict=True))
    added = statistics.median(after / before for before, after in pairs) - 1
    print(
        f"Without pgbus {bare:.0f} ms, with it {installed:.0f} ms: {added:+.0%}. It loads {len(ours)} of its modules."
    )


if __name__ == "__main__":
    main()
