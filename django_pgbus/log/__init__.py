"""
Write one log line for each signal in `signals.py`. Task arguments are never logged.

Each record has a `pgbus` attribute for JSON formatters. It is a dict with the signal's name and details such as the task,
job id, queue and attempt.
"""

from django_pgbus.log import events, inboxes, jobs, schedules, streams, workers
from django_pgbus.log.records import FIELD_NAMES, FIELDS, RECEIVERS, logger

__all__ = [
    "FIELDS",
    "FIELD_NAMES",
    "RECEIVERS",
    "events",
    "inboxes",
    "jobs",
    "logger",
    "schedules",
    "streams",
    "workers",
]
