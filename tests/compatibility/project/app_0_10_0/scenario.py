"""The steps that `fill.py` and `drain.py` add for this app. `jobs` maps the name of each job to its id."""

from app_0_9_0.scenario import pgbus
from layout import private_module

from django_pgbus import models

from . import tasks

document = private_module("storage.formats.document")

# A job, its rerun, and the rerun of that rerun, which still waits when the dump is written.
LABELS = ("label", "label again", "label once more")


def finished_labels():
    return models.Archived.objects.filter(task=tasks.print_label.module_path).order_by("id")


def rerun_latest_label():
    return str(pgbus("rerun", finished_labels().last().id)["id"])


def before_workers(enqueue, jobs):
    enqueue(tasks.print_label, "label")


def before_kill(enqueue):
    rerun_latest_label()
    return set()


def is_ready_for_kill():
    return finished_labels().count() == 2


def after_workers(enqueue, jobs):
    jobs["label again"] = str(finished_labels().last().id)
    jobs["label once more"] = rerun_latest_label()


def after_upgrade(jobs):
    """Return which job each waiting rerun repeats. The job of the event comes from `app_0_9_0`."""
    names = {int(jobs[name]): name for name in LABELS}
    label_rerun = document.rerun_in(models.Message.objects.get(id=jobs["label once more"]).payload)
    event_rerun = document.rerun_in(models.Message.objects.filter(topic="notices.ready").earliest("id").payload)
    mailed = models.Archived.objects.get(id=event_rerun.original)
    return {
        "label_rerun": {"original": names[label_rerun.original], "first": names[label_rerun.first]},
        "event_rerun": [mailed.task, mailed.topic],
    }


def after_drain(jobs):
    """The three jobs made the same call, so a selection of them must repeat it only once."""
    selection = pgbus("rerun", *(jobs[name] for name in LABELS), "--dry-run")
    return {"labels_to_rerun": selection["matched"]}
