"""A task that ends as its argument says."""

from __future__ import annotations

from django_pgbus import GiveUp, Snooze, TaskTimeout, task

ran = []
ERRORS = {"key": KeyError(), "index": IndexError(), "value": ValueError(), "timeout": TaskTimeout()}


def act(what):
    ran.append(what)
    if what == "give up":
        raise GiveUp("The card was declined.")
    if isinstance(what, int):
        raise Snooze(what)
    if what in ERRORS:
        raise type(ERRORS[what])


@task(max_attempts=3)
def plain(what="", **kwargs):
    act(what)
