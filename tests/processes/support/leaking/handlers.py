"""Work that uses up the file descriptors of its process."""

import contextlib
import os
import resource
import time
from pathlib import Path

from django.db import connection

from django_pgbus import consume, task

LIMIT = 200


def open_all():
    resource.setrlimit(resource.RLIMIT_NOFILE, (LIMIT, LIMIT))
    opened = []
    with contextlib.suppress(OSError):
        while True:
            opened.append(os.open(os.devnull, os.O_RDONLY))
    return opened


@task(max_attempts=1)
def leaks():
    open_all()
    return os.getpid()


@task(max_attempts=1)
def peaks():
    opened = open_all()
    while Path("hold peak").exists():
        time.sleep(0.02)
    for descriptor in opened:
        os.close(descriptor)
    return os.getpid()


@task(max_attempts=1)
def connects():
    connection.close()
    connection.ensure_connection()
    return os.getpid()


@task(max_attempts=1)
def hoards():
    resource.setrlimit(resource.RLIMIT_NOFILE, (LIMIT, LIMIT))
    files = []
    while True:
        files.append(Path(os.devnull).open())  # noqa: SIM115


@consume("files", group="reader", max_attempts=1)
def reader(entry):
    if entry.payload == "leak":
        open_all()
    elif entry.payload == "hoard":
        hoards.func()
    else:
        Path("read").touch()
