"""
Resume a stopped key or, with `share` in the query, one paused share of a key.

A key can be stopped in several ways at once, such as by a pause and by an open circuit breaker. Each is a `StoppedKey`,
whose `resume` is the function that ends it, or None if an operator cannot do that.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.limits.stats import ShareStats, StoppedKey
from django_pgbus.operations.actions.base import Action, Confirmation, Data, Operator, RefusedError, Result
from django_pgbus.operations.actions.keys import share_limit
from django_pgbus.operations.actions.keys.base import VIEW_LIMITED, logged_as
from django_pgbus.operations.reporting import keys as key_names


class Resume(Action):
    """End the pause of a key and close its breaker. The query's `waits_for`, such as "rate", selects one kind of stop."""

    name = "resume"
    permissions = (VIEW_LIMITED, "pgbus.override_limit")
    label = _("Resume")
    not_found_message = _("Nothing was changed: this key is not stopped.")

    def find(self, query: Data) -> list[StoppedKey] | ShareStats | None:
        """Return the ways in which the key is stopped. Refuse, and explain why, if an operator can end none of them."""
        if not query.get("key"):
            return None
        if share_limit.is_asked_for(query):
            share = share_limit.find(query)
            if share is None or share.override != 0:
                raise RefusedError(_("Nothing was changed: this share is not paused."))
            return share

        search = key_names.Search(query["key"])
        stops_with_counts = key_names.stopped_keys(search)
        stops = [stop for stop, _waiting in stops_with_counts if query.get("waits_for") in {None, stop.waits_for}]
        if stops and not any(stop.resume for stop in stops):
            raise RefusedError(stops[0].explain())
        if not stops and (shares := key_names.paused_shares(search, limit=1)):
            raise RefusedError(" ".join([str(self.not_found_message), *share_limit.pauses_of_shares(shares[0].key)]))
        return stops or None

    def ask(self, stops: list[StoppedKey] | ShareStats) -> Confirmation:
        """Explain every stop, including those that resuming will not end."""
        if isinstance(stops, ShareStats):
            return replace(share_limit.ask_to_resume(stops), button=self.label)
        return Confirmation(
            title=_("Resume this key?"),
            warning=" ".join(stop.explain() for stop in stops),
            situation=_("If you resume the key, its jobs start again. A paused key returns to its declared limit."),
            aside=" ".join(share_limit.pauses_of_shares(stops[0].key)),
            key=stops[0].label,
            button=self.label,
        )

    def carry_out(self, stops: list[StoppedKey] | ShareStats, data: Data, log: Operator) -> Result:
        """End each stop that an operator can end, and explain the others in the notes."""
        if isinstance(stops, ShareStats):
            return share_limit.resume(stops, log)
        text = gettext("The key was resumed.")
        ended_causes = []
        for stop in stops:
            if stop.resume and log.change(logged_as(stop), stop.resume, text):
                ended_causes.append(stop.cause)
        if not ended_causes:  # The stops have ended since they were read.
            raise RefusedError(self.not_found_message)
        notes = [stop.explain() for stop in stops if not stop.resume] + share_limit.pauses_of_shares(stops[0].key)
        return Result(text, notes=notes, document={"key": stops[0].label, "ended": ended_causes})


RESUME: Final = Resume()
