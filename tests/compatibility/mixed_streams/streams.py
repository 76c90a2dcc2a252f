"""Two keyed groups that record which release handles each entry. The file "hold SIDE POSITION" makes a call wait."""

import time
from pathlib import Path

from django.db import connection

import django_pgbus

SIDE = "new" if Path(django_pgbus.__file__).resolve().parents[1] == Path(__file__).resolve().parents[3] else "old"


def handle(group, entry):
    while Path(f"hold {SIDE} {entry.position}").exists():
        Path(f"held {group} {entry.position}").touch()
        time.sleep(0.02)
    with connection.cursor() as cursor:
        cursor.execute("INSERT INTO mixed_effects VALUES (%s, %s, %s)", [group, entry.position, SIDE])


@django_pgbus.consume("mixed", group="plain", key=lambda entry: entry.payload)
def plain(entry):
    handle("plain", entry)


@django_pgbus.consume("mixed", group="transactional", key=lambda entry: entry.payload, transactional=True)
def transactional(entry):
    handle("transactional", entry)
