"""The `manage.py` of the workers that these tests start. Each of their child processes imports it too."""

import gc
import os
import sys

import django

from tests.processes.support import coverage_data

plain_setup = django.setup


def setup(*args, **kwargs):
    """Set up Django, then resume garbage collection for everything except what has been imported."""
    try:
        plain_setup(*args, **kwargs)
    finally:
        gc.freeze()
        gc.enable()


# These processes are short-lived, so scanning the imported modules at startup and exit is much of their CPU time.
gc.disable()
django.setup = setup
coverage_data.handle_exit_signal()

if __name__ == "__main__":
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "tests.processes.support.settings")
    from django.core.management import execute_from_command_line

    execute_from_command_line(sys.argv)
