from tests.contrib.celery.app import app

seen = []


@app.task(bind=True)
def record(self, *args, **kwargs):
    seen.append((list(args), kwargs, self.request))


@app.task(bind=True)
def log_in(self, user, password):
    if not self.request.retries:
        raise self.retry(countdown=0)
    raise ValueError(f"{password} is wrong")


@app.task(send_at_once=True)
def alert(why):
    seen.append(why)
