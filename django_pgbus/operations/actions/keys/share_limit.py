"""
What SET_LIMIT and RESUME do if their query has a `share`: replace its `each`, pause it, or restore the declared `each`.

The stops of a key and the pauses of its shares are independent, so ending one tells the operator of the others.
"""

from __future__ import annotations

from typing import Final

from django.utils.translation import gettext, ngettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.limits.stats import ShareStats, count_paused_shares
from django_pgbus.operations.actions.base import Confirmation, Data, Operator, RefusedError, Result
from django_pgbus.operations.actions.keys.base import logged_as
from django_pgbus.operations.reporting import formatting
from django_pgbus.operations.reporting import keys as key_names

NOT_IN_USE: Final = _("Nothing was changed: no job of this share holds or waits for a slot of this key.")


def is_asked_for(query: Data) -> bool:
    """Return whether the query is about a share. An empty `share` must not stand for the whole key."""
    return query.get("share") is not None


def find(query: Data) -> ShareStats | None:
    """Return the share, if it has a job or an override. Only a command can pass True for `force` and `may_guess`."""
    return key_names.share_of_key(
        query.get("key", ""),
        query["share"],
        may_guess=query.get("may_guess") is True,
        even_if_unused=query.get("force") is True,
    )


def ask_to_pause(share: ShareStats) -> Confirmation:
    """Return the confirmation of SET_LIMIT. The admin only pauses a share, and the commands do not ask."""
    return Confirmation(
        title=_("Pause this share?"),
        warning=_(
            "Its jobs get no slot until it is resumed, also after a deploy. Those that already hold one still run."
        ),
        situation=" ".join([_describe_waiting(share), *_stops_of_key(share)]),
        key=share.label,
        button=_("Pause"),
        hidden=[("choice", "pause")],
        context={"criteria": [(_("Share"), _label(share))]},
    )


def ask_to_resume(share: ShareStats) -> Confirmation:
    """Return the confirmation of RESUME, without its button."""
    return Confirmation(
        title=_("Resume this share?"),
        warning=_("If you resume the share, it takes its turns again and returns to its declared limit."),
        situation=" ".join([_describe_waiting(share), *_stops_of_key(share)]),
        key=share.label,
        context={"criteria": [(_("Share"), _label(share))]},
    )


def set_limit(share: ShareStats, to: int | None, log: Operator) -> Result:
    """Replace the share's `each`, or restore it if `to` is None."""
    document = {
        "kind": "concurrency",
        "limit": to,
        "per_seconds": None,
        "share": share.share_label,
        "parked": share.parked,
    }
    notes = [_describe_waiting(share), *([] if to == 0 else _stops_of_key(share))]
    if to == share.override:
        unchanged = _("Nothing was changed: the share already has this limit.")
        return Result(unchanged, changed=False, idempotent=True, notes=notes, document=document)

    if to is None:
        text = gettext("The declared limit of share “%(share)s” was restored.")
    elif to == 0:
        text = gettext("Share “%(share)s” was paused.")
    else:
        text = gettext("The limit of share “%(share)s” was set to %(limit)s.")
    text %= {"share": _label(share), "limit": formatting.number(to or 0)}
    _change(share, to, text, log)
    return Result(text, notes=notes, document=document)


def resume(share: ShareStats, log: Operator) -> Result:
    """End the share's pause, and leave its key as it is."""
    text = gettext("Share “%(share)s” was resumed.") % {"share": _label(share)}
    _change(share, None, text, log)
    document = {"key": share.label, "ended": ["paused"], "share": share.share_label, "parked": share.parked}
    return Result(text, notes=[_describe_waiting(share), *_stops_of_key(share)], document=document)


def pauses_of_shares(stored_key: str) -> list[str]:
    """Return a sentence that counts the key's paused shares, if it has any."""
    paused = count_paused_shares(stored_key)
    text = ngettext(
        "%(number)s share of this key stays paused until it is resumed separately.",
        "%(number)s shares of this key stay paused until they are resumed separately.",
        paused.number,
    )
    return [text % {"number": formatting.count(paused)}] if paused else []


def _change(share: ShareStats, to: int | None, text: str, log: Operator) -> None:
    def change() -> bool:
        key_names.set_share_limit(share, to)
        return True  # `log.change()` logs only if this reports a change.

    try:
        log.change(logged_as(share), change, text)
    except ValueError as error:
        raise RefusedError(str(error), invalid=True) from error


def _label(share: ShareStats) -> str:
    return formatting.printable(share.share_label)


def _describe_waiting(share: ShareStats) -> str:
    if not share.parked:
        return gettext("No job of this share waits for a slot.")
    text = ngettext(
        "%(number)s job of this share waits for a slot.",
        "%(number)s jobs of this share wait for a slot.",
        share.parked.number,
    )
    return text % {"number": formatting.count(share.parked)}


def _stops_of_key(share: ShareStats) -> list[str]:
    stops = key_names.stopped_keys(key_names.Search(share.reference))
    return [stop.explain() for stop, _parked in stops if stop.waits_for == "semaphore"]
