import time
from pathlib import Path

from tests.contrib.celery.app import app


@app.task(rate_limit="1/h")
def hourly(number):
    return number


@app.task(bind=True, rate_limit="1/h")
def hourly_retry(self):
    raise self.retry(countdown=0)


@app.task(bind=True)
def retry_later(self):
    raise self.retry(countdown=600)


@app.task(bind=True)
def hold(self, path, *, retry=False):
    """Create a file, and return or retry once the test has deleted it."""
    Path(path).touch()
    while Path(path).exists():
        time.sleep(0.01)
    if retry:
        raise self.retry(countdown=0)
    return "done"


@app.task(bind=True)
def revoke_self_and(self, other, path):
    app.control.revoke([self.request.id, other], terminate=True)
    return hold(path)
