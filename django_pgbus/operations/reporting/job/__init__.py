"""One job as operators see it, masked. Start with `JobView` in `view.py`."""

from django_pgbus.operations.reporting.job.chains import MAX_NEIGHBOURS
from django_pgbus.operations.reporting.job.events import originals_of, published_event, publishers_ids
from django_pgbus.operations.reporting.job.steps import PAGE_SIZE, STEP_GROUPS, JobSteps, ShownStep, StepFields
from django_pgbus.operations.reporting.job.view import UNKNOWN_PLACE, JobView, job_to_show, read_job

__all__ = [
    "MAX_NEIGHBOURS",
    "PAGE_SIZE",
    "STEP_GROUPS",
    "UNKNOWN_PLACE",
    "JobSteps",
    "JobView",
    "ShownStep",
    "StepFields",
    "job_to_show",
    "originals_of",
    "published_event",
    "publishers_ids",
    "read_job",
]
