"""
The log lines of pgbus: every signal of `signals.py`, turned into one line; arguments of tasks never appear.

Each record has an attribute `pgbus`, a dict of what the line is about: the signal, and the task, id, queue, attempt and
event, or whatever else it names. Formatters that write JSON find their fields there.
"""

from django_pgbus.log import events, jobs, schedules, streams, workers
from django_pgbus.log.records import FIELDS, LINES, RENAMED, logger

__all__ = ["FIELDS", "LINES", "RENAMED", "events", "jobs", "logger", "schedules", "streams", "workers"]
