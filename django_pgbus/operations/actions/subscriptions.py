"""The action of the admin's Events page, which removes a subscription."""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING, Final

from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.conf import database
from django_pgbus.events import stats, subscriptions
from django_pgbus.operations.actions.base import Action, Confirmation, Data, Operator, RefusedError, Result
from django_pgbus.operations.reporting import formatting
from django_pgbus.operations.reporting.job_status import read_snapshot

if TYPE_CHECKING:
    from django_pgbus.events.models import Subscription


class Unbind(Action):
    """Remove the subscription of one handler to one pattern."""

    name = "unbind"
    permissions = ("pgbus.view_subscription", "pgbus.unbind_subscription")
    label = _("Unbind")
    not_found_message = _("Nothing was changed: this handler is no longer subscribed to this pattern.")

    def find(self, query: Data) -> Subscription | None:
        """Look up a query such as `handler=shop.handlers.mail&pattern=order.*`."""
        from django_pgbus.events.models import Subscription  # This module must import before Django is set up.

        handler = query.get("handler", "")
        pattern = query.get("pattern", "")
        if "\x00" in handler + pattern:  # PostgreSQL rejects this character.
            return None
        rows = Subscription.objects.using(database())
        return rows.filter(handler=handler, pattern=pattern).first()

    def ask(self, subscription: Subscription) -> Confirmation:
        """Say what becomes of the handler's jobs, and that a subscription that is still in the code comes back."""
        params = _text_params(subscription)
        missing_code = missing_code_warning(subscription.handler, subscription.pattern)
        return Confirmation(
            title=gettext("Unbind %(handler)s from %(pattern)s?") % params,
            warning=missing_code
            or gettext(
                "This handler will no longer receive new events through the pattern %(pattern)s. Events that were already "
                "published are still delivered. Remove the subscription from your code too, or the next worker that "
                "starts will create it again."
            )
            % params,
            highlights_warning=bool(missing_code),
            button=_("Unbind"),
            destroys=True,
        )

    def carry_out(self, subscription: Subscription, data: Data, log: Operator) -> Result:
        """Remove the subscription and write the admin log entry in one transaction."""
        params = _text_params(subscription)
        text = gettext("Unbound from %(pattern)s.") % params

        def unbind() -> int:
            return len(subscriptions.unbind(subscription.handler, subscription.pattern, by=log.by))

        if not log.change(subscription, unbind, text):
            raise RefusedError(self.not_found_message)
        if patterns := _other_patterns(subscription.handler, subscription.pattern):
            text = gettext("Handler %(handler)s was unbound from %(pattern)s. It stays subscribed to %(patterns)s.")
            return Result(text % {**params, "patterns": patterns})
        return Result(gettext("Handler %(handler)s was unbound from %(pattern)s.") % params)


UNBIND: Final = Unbind()


def missing_code_warning(handler: str, pattern: str | None) -> str:
    """
    Return what becomes of the jobs of a handler that neither this process nor a worker has, or "" if one has it.

    The handler is being unbound from `pattern`, or from all patterns if that is None.
    """
    if not subscriptions.unknown([handler]):
        return ""
    workers = [worker.id for worker in read_snapshot().workers if worker.takes_jobs]
    if not stats.missing_handlers([handler], workers):
        return ""
    command = f"pgbus cancel --task {shlex.quote(formatting.printable(handler))}"
    if pattern is not None and (patterns := _other_patterns(handler, pattern)):
        return gettext(
            "Neither this server nor any running worker has this handler. It stays subscribed to %(patterns)s, so "
            "new events still create jobs for it. Unless a worker with the handler starts, its jobs never run and "
            "become dead letters. To cancel them, unbind every pattern and run “%(command)s”."
        ) % {"patterns": patterns, "command": command}
    return gettext(
        "Neither this server nor any running worker has this handler. Once it is unbound, new events create no jobs "
        "for it, but its existing jobs remain. Unless a worker with the handler starts, they never run and become "
        "dead letters. To cancel them, run “%(command)s”."
    ) % {"command": command}


def _other_patterns(handler: str, pattern: str) -> str:
    """Return the handler's patterns besides this one, as in "“orders.*”, “users.#”", or "" if it has none."""
    patterns = [row.pattern for row in subscriptions.stored() if row.handler == handler and row.pattern != pattern]
    return ", ".join(f"“{formatting.printable(other)}”" for other in patterns)


def _text_params(subscription: Subscription) -> dict[str, str]:
    return {
        "handler": formatting.printable(subscription.handler),
        "pattern": formatting.printable(subscription.pattern),
    }
