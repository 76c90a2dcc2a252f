"""Record what the examples do, and stop each one once, at the moment when a crash does most harm."""

import json
import os
import threading
import time
import uuid
from contextlib import ExitStack, contextmanager
from pathlib import Path

from django_pgbus import Event, current_slot
from django_pgbus.middleware import Middleware

# These examples stop in the middle of their work: in a model or a client. The others stop after their last line.
STOPPED_INSIDE = {
    "blog.handlers.update_payout",
    "blog.tasks.fill_slugs",
    "blog.tasks.import_titles",
    "guides.tasks_page.open_account",
    "guides.uniqueness_and_limits.charge_order",
    "guides.workflows.sign_up",
}
# This handler's commit frees its slot before a middleware ends. It has no body, so its run can count as over before that.
MEASURED_BEFORE_COMMIT = "guides.events.update_payout"
WORK_SECONDS = 0.04  # Runs take a while, so that those that are not kept apart overlap.


def record(what, **details):
    """Append a line to the file that all processes share. Its lines are in the order in which things happened."""
    with Path("records").open("a") as file:
        file.write(json.dumps({"what": what, "pid": os.getpid(), "at": time.time(), **details}) + "\n")


def records(*kinds):
    lines = Path("records").read_text().split("\n")[:-1]  # The last line may be incomplete.
    return [found for found in map(json.loads, lines) if found["what"] in kinds]


def await_kill(path):
    """Block the first call for this function until its process is killed. The test has a file for each that must stop."""
    try:
        Path("to_stop", path).unlink()
    except FileNotFoundError:
        return
    threading.Event().wait()


class Recorder(Middleware):
    @contextmanager
    def wrap(self, context, job):
        run = uuid.uuid4().hex
        args = [value.payload if isinstance(value, Event) else value for value in job.args]
        record("start", run=run, path=job.path, job=job.id, args=args, slot=str(current_slot()))
        time.sleep(WORK_SECONDS)
        with ExitStack() as ending:
            ending.callback(record, "end", run=run)
            if job.path not in STOPPED_INSIDE:
                ending.callback(await_kill, job.path)
            if job.path == MEASURED_BEFORE_COMMIT:
                ending.close()
            yield
