"""Django settings of the failover scenario. The run passes the databases and PGBUS in an environment variable."""

import json
import os

SECRET_KEY = "failover"
USE_TZ = True
INSTALLED_APPS = ["django_pgbus", "tools.chaos.failover"]
TASKS = {"default": {"BACKEND": "django_pgbus.PgbusBackend", "QUEUES": []}}
globals().update(json.loads(os.environ["PGBUS_FAILOVER_SETTINGS"]))
