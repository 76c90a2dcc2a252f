"""
Fail unless the tests will run on the given versions, so that CI cannot silently test something else.

    python -m tools.versions PYTHON DJANGO POSTGRESQL CELERY PSYCOPG     for example: 3.14 6.1+ 18 5.7 3.3+

A trailing + also accepts newer versions.
"""

from __future__ import annotations

import platform
import re
import subprocess
import sys
from importlib.metadata import version as version_of

import django
import psycopg

from django_pgbus.embedded import find_binaries


def matches(found: str, expected: str) -> bool:
    wanted = [int(number) for number in re.findall(r"\d+", expected)]
    actual = [int(number) for number in re.findall(r"\d+", found)][: len(wanted)]
    return actual >= wanted if expected.endswith("+") else actual == wanted


def main(expected: list[str]) -> int:
    postgres = subprocess.check_output([find_binaries() / "initdb", "--version"], text=True).split()[2]
    found = {"Python": platform.python_version(), "Django": django.get_version(), "PostgreSQL": postgres}
    found["Celery"] = version_of("celery")
    found["psycopg"] = psycopg.__version__
    print(", ".join(f"{name} {version}" for name, version in found.items()))
    wrong = [
        f"Expected {name} {wanted}, found {version}."
        for (name, version), wanted in zip(found.items(), expected, strict=True)
        if not matches(version, wanted)
    ]
    for message in wrong:
        print(message, file=sys.stderr)
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
