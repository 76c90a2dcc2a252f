import logging
import os
import threading

from upgrade_app.calls import fail_before_upgrade, hang_before_upgrade, one_minute, record

from django_pgbus import ensures_uniqueness, limits_concurrency, task

logger = logging.getLogger(__name__)
OLDER_CODE = "UPGRADE_APP_OLDER_CODE"  # A process with this variable runs the project's previous deploy.


@task(keep_log="always", backoff=one_minute, sensitive=("token",))
def logged(name, token):
    record(name)
    logger.warning("Zoë signs in with %s.", token)
    fail_before_upgrade()


@task(pool="process")
def in_child(name):
    record(name)
    hang_before_upgrade()
    return threading.current_thread() is threading.main_thread()


@ensures_uniqueness(key=lambda name: "replaced")
@task
def replaced(name):
    record(name)
    hang_before_upgrade()


@limits_concurrency(to=1, key=lambda name: "released")
@task
def released(name):
    record(name)


if OLDER_CODE not in os.environ:

    @task
    def added(name):
        record(name)
