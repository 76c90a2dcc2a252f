"""
Find jobs in every state. The admin, the command line and the MCP tools share these read-only queries.

    filters.py      `JobFilter` and `parse_time()`
    jobs.py         `find()`, `count()` and `matching_ids()`
    scan.py         read the job tables in bounded steps
    text.py         decide whether a job contains the search text
    phrases.py      recognize `name=value` and copied JSON in the search text
    masking.py      mask the sensitive values in a job's payload
    keys.py         mask the sensitive values in a job's keys
    steps.py        a job's workflow steps, masked
    previews.py     one line of masked arguments per job
    errors.py       `error_groups()`, with errors_messages.py and errors_sql.py
    sql.py          the statements

This package does not check permissions. Callers pass only the states that the user may see.
"""

from django_pgbus.queues.stats import Count
from django_pgbus.search.filters import JobFilter, parse_time
from django_pgbus.search.jobs import Found, count, find, matching_ids
from django_pgbus.search.previews import argument_previews

__all__ = ["Count", "Found", "JobFilter", "argument_previews", "count", "find", "matching_ids", "parse_time"]
