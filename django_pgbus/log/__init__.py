"""
Write one log line for each signal in `signals.py`. Task arguments are never logged.

Each record has a `pgbus` attribute for JSON formatters. It is a dict with the signal's name and details such as the task,
job id, queue and attempt.
"""

from django_pgbus.brokers import log as inboxes
from django_pgbus.events import log as events
from django_pgbus.log import jobs, workers
from django_pgbus.log.records import FIELD_NAMES, FIELDS, RECEIVERS, logger
from django_pgbus.schedules import log as schedules
from django_pgbus.streams import log as streams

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
