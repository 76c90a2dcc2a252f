"""A file to which every process of a worker appends what happens. Unlike a table, it survives a rollback."""

from __future__ import annotations

import json
import os
from contextvars import ContextVar
from pathlib import Path
from types import SimpleNamespace

FILE = "journal"  # in the worker's working directory

tenant: ContextVar[str | None] = ContextVar("contract_tenant", default=None)


def write(topic, about, what, **details):
    """Add an entry with the active tenant. `about` is a job's id or its name."""
    entry = {"topic": topic, "about": str(about), "what": what, "tenant": tenant.get(), **details}
    descriptor = os.open(FILE, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
    try:
        os.write(descriptor, f"{json.dumps(entry)}\n".encode())
    finally:
        os.close(descriptor)


def read(topic, *about, folder=Path()):
    *lines, _unfinished = (folder / FILE).read_text().split("\n")
    entries = (SimpleNamespace(**json.loads(line)) for line in lines if f'"{topic}"' in line)
    return [entry for entry in entries if entry.topic == topic and entry.about in map(str, about)]
