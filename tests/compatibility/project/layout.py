"""Import private modules in programs that also run on a release whose package has no `storage/` and `runtime/`."""

from importlib import import_module
from importlib.util import find_spec


def private_module(path):
    """Import a module such as "storage.jobs.constraints", which is "jobs.constraints" up to 0.11.0."""
    part, _, path_without_part = path.partition(".")
    return import_module(f"django_pgbus.{path if find_spec(f'django_pgbus.{part}') else path_without_part}")
