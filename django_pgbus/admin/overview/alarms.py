"""
The alarms at the top of the overview.

Each shows a `Problem`, whose `page` names the model of the admin page that deals with it, such as "deadletter".
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Any, Final

from django.utils.translation import gettext, ngettext

from django_pgbus.admin.common import formatting
from django_pgbus.admin.overview.reading import OverviewData, Pages
from django_pgbus.operations.actions.entries import REDRIVING
from django_pgbus.operations.actions.jobs import RETRY
from django_pgbus.operations.reporting import forcing, health
from django_pgbus.operations.reporting.health.wording import list_names
from django_pgbus.operations.reporting.notes import LongJob

MAX_WARNINGS_PER_CODE: Final = 4  # One further alarm counts the rest.


def alarms(pages: Pages, data: OverviewData, user: Any) -> list[dict[str, str]]:
    """Return the problems whose pages the user may view, each with the links that the user may follow."""
    page_urls = _alarm_urls_by_page(pages)
    retry_urls = _retry_urls(pages, user)
    # A user who may not view workers must not learn their names from the alarms of other pages.
    problems = health.find_problems(data.health, name_workers="worker" in pages)
    problems += _long_job_problems(data.long_jobs or ())

    visible = [problem for problem in problems if problem.page in page_urls]
    return [
        _alarm(problem, page_urls[problem.page], retry_urls.get(problem.page, ""))
        for problem in _capped_per_code(visible)
    ]


def _capped_per_code(problems: Sequence[health.Problem]) -> Iterator[health.Problem]:
    """Yield the first problems of each kind, and one that counts the others of that kind."""
    by_code = defaultdict(list)
    for problem in problems:
        by_code[problem.code].append(problem)

    for code, alike in by_code.items():
        yield from alike[:MAX_WARNINGS_PER_CODE]
        if others := alike[MAX_WARNINGS_PER_CODE:]:
            subject = ngettext("And %(number)s more", "And %(number)s more", len(others))
            subject %= {"number": formatting.number(len(others))}
            names = list_names([problem.subject for problem in others])
            yield health.Problem(code, subject, f"{names}.", action="", page=others[0].page)


def _alarm_urls_by_page(pages: Pages) -> dict[str, str]:
    urls = dict(pages)
    if "deadletter" in pages and "error" in pages:  # The Errors page groups the dead letters.
        urls["deadletter"] = pages["error"]
    if "worker" in pages:  # The database has no page, but a table further down, for those who may view workers.
        urls["database"] = "#pgbus-database"
    return urls


def _retry_urls(pages: Pages, user: Any) -> dict[str, str]:
    """Return the page on which the user may retry dead letters, by the problem's `page`."""
    urls = {}
    if user.has_perm(RETRY.permissions["dead"]):
        urls["deadletter"] = pages.get("error", "")
    if user.has_perm(REDRIVING.permission):
        urls["streamlog"] = pages.get("streamlog", "")
    return urls


def _long_job_problems(jobs: Sequence[LongJob]) -> Iterator[health.Problem]:
    """Describe the jobs that `pgbus status` notes as long. They may be intended, so they are not part of the health."""
    for job in jobs[: health.MAX_LISTED_NAMES]:
        subject = gettext("Job %(id)s") % {"id": job.id}
        cause = gettext("%(task)s has been running for %(age)s, which is unusually long.")
        cause %= {"task": job.task[: health.MAX_NAME_CHARACTERS], "age": formatting.age(job.seconds)}
        if job.unique_key:
            cause += " " + gettext("It is unique, so no duplicate can run.")
        # If a plain cancel cannot stop this job, tell the operator how to force it.
        action = str(forcing.ADVICE) if forcing.needs_force(job.task, job.topic) else ""
        yield health.Problem("long_job", subject, cause, action, page="message", query=f"{job.id}/change/")

    if len(jobs) > health.MAX_LISTED_NAMES:
        cause = ngettext(
            "In total, %(number)s job has been running unusually long.",
            "In total, %(number)s jobs have been running unusually long.",
            len(jobs),
        ) % {"number": formatting.number(len(jobs))}
        yield health.Problem("long_job", gettext("Jobs"), cause, action="", page="message", query="?state=running")


def _alarm(problem: health.Problem, url: str, retry_url: str) -> dict[str, str]:
    return {
        "code": problem.code,
        "kind": "lost" if problem.code in health.SERIOUS else "waiting",  # red or amber
        "text": formatting.printable(problem.text),
        "subject": formatting.printable(problem.subject),
        "cause": formatting.printable(problem.cause),
        "action": problem.action,
        "url": url + problem.query,
        "retry_url": retry_url + problem.retry if retry_url and problem.retry else "",
    }
