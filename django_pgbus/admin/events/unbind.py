"""The admin action that unsubscribes a handler from one topic pattern."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, ClassVar, Final

from django.contrib import messages
from django.db import transaction
from django.http import QueryDict
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.admin.common import formatting
from django_pgbus.admin.common.object_actions import AdminLog, ObjectAction, UserMessage
from django_pgbus.conf import database
from django_pgbus.diagnostics.job_status import Text
from django_pgbus.events import subscriptions
from django_pgbus.events.models import Subscription


class Unbind(ObjectAction):
    """Remove the subscription of one handler to one pattern."""

    name = "unbind"
    permissions = ("pgbus.view_subscription", "pgbus.unbind_subscription")
    label: ClassVar[Text] = _("Unbind")
    gone: ClassVar[Text] = _("Nothing was changed: this handler is no longer subscribed to this pattern.")

    def find(self, query: QueryDict) -> Subscription | None:
        """Return the subscription, or None if it no longer exists."""
        handler, pattern = query.get("handler", ""), query.get("pattern", "")
        if "\x00" in handler + pattern:
            return None
        rows = Subscription.objects.using(database())
        return rows.filter(handler=handler, pattern=pattern).first()

    def key(self, found: Any) -> str:
        """Return an empty string, because the confirmation's title already names the handler and pattern."""
        return ""

    def ask(self, found: Subscription) -> dict[str, Any]:
        """Return the context of the confirmation page."""
        named = _named(found)
        return {
            "title": gettext("Unbind %(handler)s from %(pattern)s?") % named,
            "warning": gettext(
                "This handler will no longer receive new events through the pattern %(pattern)s. Events that were already "
                "published are still delivered. Remove the subscription from your code too, or the next worker that "
                "starts will create it again."
            )
            % named,
            "button": _("Unbind"),
            "destroys": True,
        }

    def carry_out(self, found: Subscription, form: QueryDict, log: AdminLog) -> Iterator[UserMessage]:
        """Remove the subscription and write the admin log entry in one transaction."""
        named = _named(found)
        with transaction.atomic(using=database()):
            removed = subscriptions.unbind(found.handler, found.pattern, by=log.by)
            if removed:
                log(found, gettext("Unbound from %(pattern)s.") % named)
        if removed:
            yield gettext("Handler %(handler)s was unbound from %(pattern)s.") % named, messages.SUCCESS
        else:
            yield str(self.gone), messages.WARNING


UNBIND: Final = Unbind()


def _named(found: Subscription) -> dict[str, str]:
    return {"handler": formatting.printable(found.handler), "pattern": formatting.printable(found.pattern)}
