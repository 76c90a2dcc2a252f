"""The problems of inboxes: no worker reads one, its broker cannot be used, or it may have missed messages."""

from __future__ import annotations

from collections.abc import Iterator

from django.utils.translation import gettext, ngettext

from django_pgbus.brokers.stats import InboxHealth, InboxStats
from django_pgbus.operations.reporting import formatting
from django_pgbus.operations.reporting.health.problem import Problem
from django_pgbus.operations.reporting.health.wording import age


def problems(inbox: InboxStats) -> Iterator[Problem]:
    """Yield the problems of one inbox."""
    if inbox.health is InboxHealth.NO_WORKER:
        cause = gettext("No running worker reads it.")
        action = gettext("Start one with manage.py runworker. If it has --inboxes, include this inbox.")
        yield _inbox_problem(inbox, code="unserved_inbox", cause=cause, action=action)
    elif inbox.health is InboxHealth.FAILING:
        cause = gettext("It has failed for %(age)s (%(error)s).")
        cause %= {"age": age(inbox.failing_for or 0.0), "error": inbox.error}
        action = gettext("Check the broker, and the workers' network and credentials.")
        yield _inbox_problem(inbox, code="failing_inbox", cause=cause, action=action)

    if inbox.lost or inbox.dropped:  # Both cover the last day.
        # If the broker has lost data, and not just deleted old messages, the cause already includes the advice.
        action = "" if inbox.lost else gettext("If something is missing, rewind the sending relays.")
        action = f"{action} {gettext('The inbox skips the messages that it already has.')}".lstrip()
        yield _inbox_problem(inbox, code="dropped_messages", cause=dropped_text(inbox), action=action)


def _inbox_problem(inbox: InboxStats, *, code: str, cause: str, action: str) -> Problem:
    subject = gettext("Inbox %(name)s") % {"name": inbox.name}
    return Problem(
        code=code, subject=subject, cause=cause, action=action, page="inboxstate", query="#inboxes", where=inbox.name
    )


def dropped_text(inbox: InboxStats) -> str:
    """Return the warning that the broker has lost or deleted messages before the inbox read them."""
    if inbox.lost:
        return gettext(
            "The broker has lost data, so inbox %(name)s may have missed messages. Rewind the sending relays."
        ) % {"name": inbox.name}
    return ngettext(
        "The broker may have deleted %(number)s message before inbox %(name)s read it.",
        "The broker may have deleted %(number)s messages before inbox %(name)s read them.",
        inbox.dropped,
    ) % {"number": formatting.number(inbox.dropped), "name": inbox.name}
