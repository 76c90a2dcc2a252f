"""Read the stored log of a job."""

from __future__ import annotations

import re

from django_pgbus.runtime.joblogs.reading import logs_of


def messages(job):
    return [re.findall(r"shop\.quiet: (.*)", f"{log.head}\n{log.tail}") for log in logs_of(int(job.id))]
