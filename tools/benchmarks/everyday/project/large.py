"""Give the worker the weight of a large project: 150 MB of imported code and 1,000 Celery tasks."""

from __future__ import annotations

import itertools
import resource
import sys
from importlib import import_module
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path
from typing import Final

from celery import shared_task

SIZE: Final = 150 << 20
TASKS: Final = 1000
# Copies of real modules stand for the project's libraries. Unlike a block of bytes, they take time to import, and a fork
# copies their pages when it collects garbage. These modules register nothing on import.
ORIGINALS: Final = (
    "argparse",
    "configparser",
    "django.db.models.query",
    "django.forms.fields",
    "django.forms.widgets",
    "django.http.response",
    "django.views.generic.dates",
    "ipaddress",
    "tarfile",
)


def resident_bytes() -> int:
    return int(Path("/proc/self/statm").read_text().split()[1]) * resource.getpagesize()


def import_copies() -> None:
    originals = itertools.cycle([import_module(name) for name in ORIGINALS])
    wanted = resident_bytes() + SIZE
    while resident_bytes() < wanted:
        original = next(originals)
        spec = spec_from_file_location(f"{original.__name__}_{len(sys.modules)}", original.__file__)
        assert spec is not None
        assert spec.loader is not None
        sys.modules[spec.name] = module_from_spec(spec)
        spec.loader.exec_module(sys.modules[spec.name])


def declare_tasks() -> None:
    for number in range(TASKS):

        @shared_task(name=f"unused_{number}")
        def unused(pk: int, *, force: bool = False) -> None: ...


import_copies()
declare_tasks()
