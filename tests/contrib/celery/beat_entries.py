"""The task module of `beat_app`. Its receiver runs only if this module is imported before the app is finalized."""

from tests.contrib.celery.beat_app import app


@app.task(name="tick")
def tick(name):
    pass


@app.on_after_finalize.connect
def add_finalized(sender, **kwargs):
    sender.add_periodic_task(1, tick.s("finalized"), name="finalized")
