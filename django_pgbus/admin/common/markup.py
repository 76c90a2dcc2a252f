"""HTML fragments and labels shared by several admin pages."""

from __future__ import annotations

from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString, mark_safe
from django.utils.translation import gettext, ngettext

from django_pgbus.admin.common import formatting
from django_pgbus.diagnostics.job_status import DisplayStatus
from django_pgbus.queues.models import DeadLetter


def status_html(standing: DisplayStatus) -> SafeString:
    """Return a coloured status label, with the reason as its tooltip."""
    return format_html(
        '<span class="pgbus-state pgbus-{}" title="{}">{}</span>', standing.kind.value, standing.reason, standing.state
    )


def path_html(path: str) -> SafeString:
    """Return a task's dotted path as HTML that can wrap at the dots."""
    path = formatting.printable(path)
    parts = format_html_join(mark_safe(".<wbr>"), "{}", ((part,) for part in path.split(".")))
    return format_html('<span class="pgbus-path" title="{}">{}</span>', path, parts)


def topic_html(topic: str | None) -> SafeString:
    """Return an event's topic as HTML. A row inserted without `publish` may have no topic, and gets a placeholder."""
    if topic is None:
        return format_html('<span class="pgbus-quiet">{}</span>', gettext("without a topic"))
    return format_html("<code>{}</code>", formatting.printable(topic))


def dead_letter_summary(reason: str, attempts: int) -> str:
    """Return why a job failed permanently (became a dead letter), and after how many attempts."""
    text = ngettext("%(reason)s, after %(number)s attempt", "%(reason)s, after %(number)s attempts", attempts)
    label = dict(DeadLetter.Reason.choices).get(reason, reason)
    return text % {"reason": label, "number": formatting.number(attempts)}
