from celery import Celery
from upgrade_app.calls import BEFORE_UPGRADE, record

app = Celery("app_0_3_0", broker="pgbus://")


@app.task
def note(*words):
    record(" ".join(words))
    return words[-1]


@app.task(bind=True)
def retried(self, name):
    record(f"{name} {self.request.retries}")
    if BEFORE_UPGRADE:
        raise self.retry(countdown=60)
