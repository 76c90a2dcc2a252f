"""The documented import path of an operator's actions."""

from django_pgbus.jobs.operations import cancel as discard
from django_pgbus.jobs.operations import discard_dead, pause_queue, resume_queue, run_now
from django_pgbus.jobs.operations import requeue_running as hand_back_running
from django_pgbus.tasks.redriving import redrive

__all__ = ["discard", "discard_dead", "hand_back_running", "pause_queue", "redrive", "resume_queue", "run_now"]
