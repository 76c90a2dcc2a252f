"""
Override the limit of a concurrency key (`KeyStats`) or a rate key (`RateStats`) at run time.

The query has the `key`, and its `kind`: "rate", or anything else for a concurrency key. The operator either enters a
limit, which is `to` jobs and for a rate also `per` seconds, or presses one of the buttons in `CHOICES`.

An override replaces the limit that the task's code declares, and an override of 0 pauses the key. With `share` in the
query, the override is that of one share of a concurrency key: see `share_limit.py`.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final, NamedTuple

from django import forms
from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.concurrency.policy import MAX_LIMIT
from django_pgbus.limits import concurrency_stats
from django_pgbus.limits.concurrency_stats import KeyStats
from django_pgbus.limits.rate.policy import MAX_PER_SECONDS, MAX_TO, MIN_PER_SECONDS
from django_pgbus.limits.rate.stats import RateStats
from django_pgbus.limits.stats import ShareStats
from django_pgbus.operations.actions.base import Action, Confirmation, Data, Operator, RefusedError, Result
from django_pgbus.operations.actions.keys import share_limit
from django_pgbus.operations.actions.keys.base import VIEW_LIMITED, logged_as
from django_pgbus.operations.reporting import formatting
from django_pgbus.operations.reporting import keys as key_names
from django_pgbus.storage.queues.stats import Count
from django_pgbus.tasks import secret_keys
from django_pgbus.tasks.masking import MASK

PAUSED_LIMIT: Final = 0
CHOICES: Final = {"pause": PAUSED_LIMIT, "restore": None}  # None removes the override.


class _Override(NamedTuple):
    """A limit that was set at run time."""

    to: int | None  # None if the key has no override.
    per: float | None  # The period in seconds, which only a rate limit above 0 has.


class ConcurrencyLimitForm(forms.Form):
    """The new limit of a concurrency key."""

    to = forms.IntegerField(label=_("Limit"), min_value=0, max_value=MAX_LIMIT)


class RateLimitForm(forms.Form):
    """The new limit of a rate key."""

    to = forms.IntegerField(label=_("Limit"), min_value=0, max_value=MAX_TO)
    per = forms.FloatField(label=_("Period in seconds"), min_value=MIN_PER_SECONDS, max_value=MAX_PER_SECONDS)


class SetLimit(Action):
    """Override the limit of a concurrency or rate key. With a `choice`, pause the key or restore its limit instead."""

    name = "set_limit"
    permissions = (VIEW_LIMITED, "pgbus.override_limit")
    label = _("Set limit")
    not_found_message = _("Nothing was changed: this key is not in use.")

    def find(self, query: Data) -> KeyStats | RateStats | ShareStats | None:
        """
        Return the key's statistics, or None if the key is not in use and has no override.

        With the command's `--force`, such a key is accepted too, so that its limit can be set before it has jobs.
        """
        kind = query.get("kind", "")
        if share_limit.is_asked_for(query):
            if kind != "rate" and (share := share_limit.find(query)):
                return share
            raise RefusedError(share_limit.NOT_IN_USE)

        text = query.get("key", "")
        if key_stats := key_names.limited_key(kind, text):
            return key_stats
        if query.get("force") is not True:  # A query string can only hold text, so it cannot force.
            return None

        # The unused key's name is masked, since no job tells which parts are sensitive.
        stored_key = secret_keys.resolve(text)
        if kind == "rate":
            return RateStats(key=stored_key, name=MASK, rate=None, next_in=0, waiting=Count(0), sample=None)
        return replace(concurrency_stats.describe_keys([stored_key])[0], name=MASK)

    def form(self, key_stats: KeyStats | RateStats | ShareStats, data: Data | None) -> forms.Form | None:
        """Return the form, filled with the current limit, or None if the operator chose to pause or restore."""
        if data and data.get("choice") in CHOICES:
            return None
        if isinstance(key_stats, ShareStats):
            return ConcurrencyLimitForm(data) if data else None
        if isinstance(key_stats, KeyStats):
            return ConcurrencyLimitForm(data, initial={"to": key_stats.limit})

        # The declared rate is unknown if no job has stored it.
        fallback_period = key_stats.rate.seconds if key_stats.rate else 1
        current_rate = key_stats.override or key_stats.rate
        if current_rate is None:
            return RateLimitForm(data, initial={"to": None, "per": fallback_period})
        # The override of a paused key has no period.
        return RateLimitForm(data, initial={"to": current_rate.to, "per": current_rate.per or fallback_period})

    def ask(self, key_stats: KeyStats | RateStats | ShareStats) -> Confirmation:
        """Return the confirmation, with a button for each change that is possible."""
        if isinstance(key_stats, ShareStats):
            return share_limit.ask_to_pause(key_stats)

        override = _override(key_stats)
        choices = []
        if override.to != PAUSED_LIMIT:
            choices.append(("pause", _("Pause")))
        if override.to is not None:
            choices.append(("restore", _("Restore the declared limit")))

        limit, note = limit_texts(key_stats)
        return Confirmation(
            title=_("Set the rate limit") if isinstance(key_stats, RateStats) else _("Set the concurrency limit"),
            warning=_(
                "The new limit replaces the declared limit of this key until it is restored, also after a deploy. "
                "A limit of 0 pauses the key. Running jobs are not interrupted."
            ),
            situation=" ".join(_limits_of_shares(key_stats, MAX_LIMIT)),
            key=key_stats.label,
            button=self.label,
            halted_by=[key_stats.halted_by] if isinstance(key_stats, KeyStats) and key_stats.halted_by else [],
            context={"criteria": [(_("Limit"), f"{limit} ({note})" if note else limit)], "choices": choices},
        )

    def carry_out(self, key_stats: KeyStats | RateStats | ShareStats, data: Data, log: Operator) -> Result:
        """Change the limit, unless the key has that override already."""
        is_rate = isinstance(key_stats, RateStats)
        choice = data.get("choice")
        to = CHOICES[choice] if choice in CHOICES else data["to"]
        if isinstance(key_stats, ShareStats):
            return share_limit.set_limit(key_stats, to, log)

        per = data["per"] if to and is_rate else None  # Pausing and restoring need no period.
        document = {"kind": "rate" if is_rate else "concurrency", "limit": to, "per_seconds": per}
        if _Override(to, per) == _override(key_stats):
            unchanged = _("Nothing was changed: the key already has this limit.")
            return Result(unchanged, changed=False, idempotent=True, document=document)

        if to is None:
            text = gettext("The declared limit was restored.")
        elif to == PAUSED_LIMIT:
            text = gettext("The key was paused.")
        else:
            text = gettext("The limit of the key was set to %(limit)s.") % {"limit": _describe_limit(to, per)}

        def change() -> bool:
            key_names.set_limit("rate" if is_rate else "semaphore", key_stats.reference, to, per)
            return True  # `log.change()` logs only if this reports a change.

        try:
            log.change(logged_as(key_stats), change, text)
        except ValueError as error:
            raise RefusedError(str(error), invalid=True) from error
        return Result(text, notes=_limits_of_shares(key_stats, to), document=document)


def _limits_of_shares(key: KeyStats | RateStats, to: int | None) -> list[str]:
    """Return sentences on what may keep jobs waiting although the key's override is `to`."""
    if isinstance(key, RateStats) or to == PAUSED_LIMIT:
        return []
    sentences = share_limit.pauses_of_shares(key.key)
    if key.each and key.each < (to or key.capacity or MAX_LIMIT):
        text = ngettext(
            "Each share may still hold at most %(number)s slot, unless it has a limit of its own.",
            "Each share may still hold at most %(number)s slots, unless it has a limit of its own.",
            key.each,
        )
        sentences.insert(0, text % {"number": formatting.number(key.each)})
    return sentences


def _override(key: KeyStats | RateStats) -> _Override:
    if isinstance(key, KeyStats):
        return _Override(to=key.override, per=None)
    if key.override:
        return _Override(to=key.override.to, per=key.override.per)
    return _Override(to=None, per=None)


def _describe_limit(to: int, per: float | None) -> str:
    if per is None:
        return formatting.number(to)
    return gettext("%(number)s per %(period)s") % {"number": formatting.number(to), "period": formatting.period(per)}


def limit_texts(key: KeyStats | RateStats) -> tuple[str, str]:
    """Return the limit that applies to a key and, if that is an override, a note with the declared limit."""
    if isinstance(key, KeyStats):
        declared = "" if key.capacity is None else formatting.number(key.capacity)
    else:
        declared = key.rate.bind(key.key, key.name).describe(formatting) if key.rate else ""

    override = _override(key)
    if override.to is None:
        return declared, ""
    limit = _describe_limit(override.to, override.per)
    if not declared:  # No job has stored the key's declared limit.
        return limit, gettext("overridden")
    return limit, gettext("declared: %(limit)s") % {"limit": declared}


SET_LIMIT: Final = SetLimit()
