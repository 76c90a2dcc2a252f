import os
import threading

from django.db import connection

# write_dump.py sets this so that jobs fail or hang. After the upgrade the same jobs succeed.
BEFORE_UPGRADE = "UPGRADE_APP_BEFORE" in os.environ


def record(name):
    with connection.cursor() as cursor:
        cursor.execute("INSERT INTO app_calls (name, before_upgrade) VALUES (%s, %s)", [name, BEFORE_UPGRADE])


def fail_before_upgrade():
    if BEFORE_UPGRADE:
        raise ValueError("failed before the upgrade")


def hang_before_upgrade():
    if BEFORE_UPGRADE:
        threading.Event().wait()


def one_minute(exception, subject):
    return 60
