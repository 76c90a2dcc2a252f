from tests.contrib.celery.app import app


@app.task
def add(x, y):
    return x + y


@app.task(name="send-email")
def echo(*args, **kwargs):
    return [args, kwargs]
