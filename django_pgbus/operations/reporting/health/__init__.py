"""
Find what needs an operator's attention, and summarize it as OK, DEGRADED or STALLED.

This is the only list of problems: `pgbus status`, the doctor, the MCP server and the admin's overview all read `PARTS` and
show what `find_problems()` makes of them.

    parts.py      lists the statistics that are read
    report.py     reads them, and collects the problems of all subjects
    problem.py    defines a problem, and how serious each kind is
    wording.py    has the phrases that several subjects share

Each of the other modules finds the problems of one subject, such as workers or locks.
"""

from django_pgbus.operations.reporting.health.database import OpenTransaction, has_many_dead_rows, is_long
from django_pgbus.operations.reporting.health.dead_letters import DeadTask
from django_pgbus.operations.reporting.health.inboxes import dropped_text
from django_pgbus.operations.reporting.health.locks import MAX_SCANNED_LOCKS, STUCK_AFTER
from django_pgbus.operations.reporting.health.parts import PARTS, Part, Readings
from django_pgbus.operations.reporting.health.problem import SERIOUS, Problem
from django_pgbus.operations.reporting.health.report import HealthReport, Status, find_problems, health_report
from django_pgbus.operations.reporting.health.wording import MAX_LISTED_NAMES, MAX_NAME_CHARACTERS, age, count_with_noun

__all__ = [
    "MAX_LISTED_NAMES",
    "MAX_NAME_CHARACTERS",
    "MAX_SCANNED_LOCKS",
    "PARTS",
    "SERIOUS",
    "STUCK_AFTER",
    "DeadTask",
    "HealthReport",
    "OpenTransaction",
    "Part",
    "Problem",
    "Readings",
    "Status",
    "age",
    "count_with_noun",
    "dropped_text",
    "find_problems",
    "has_many_dead_rows",
    "health_report",
    "is_long",
]
