from celery.exceptions import Ignore

from tests.contrib.celery.app import app
from tests.contrib.celery.tasks import add

watchers = []


@app.task(bind=True)
def export(self, *previous, meta=None):
    self.update_state(state="PROGRESS", meta=meta or {"current": 1, "total": 4, "description": "Rows", "file": "a.csv"})
    for watch in watchers:
        watch()
    return 7


@app.task(bind=True)
def ends_as(self, state):
    self.update_state(state=state, meta={"reason": "none"})
    raise Ignore


@app.task(bind=True)
def delegates(self):
    return self.replace(export.s() | add.s(1))
