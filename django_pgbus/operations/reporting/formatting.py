"""
Format numbers, times, durations and stored text for display. Only the functions that say so return HTML.

The admin uses the active language. The command line has none, so there `get_language()` returns None.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator
from datetime import datetime
from itertools import groupby
from typing import TYPE_CHECKING, Any, Final

from django.apps import apps
from django.utils.formats import date_format, number_format
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString, mark_safe
from django.utils.timezone import is_aware, localtime
from django.utils.translation import get_language, gettext, ngettext, pgettext_lazy

from django_pgbus.operations.reporting.tracebacks import message_in
from django_pgbus.storage.queues.stats import Count
from django_pgbus.tasks.scrubbing import MASK
from django_pgbus.utils.reprs import escaped
from django_pgbus.utils.timezones import aware

# The menu of every admin page needs this module, so it must not load the modules that read jobs.
if TYPE_CHECKING:
    from django_pgbus.operations.reporting.job_status import DisplayStatus

MINUTE: Final = 60
HOUR: Final = 3600
DAY: Final = 86400
# The name of the Django date format used in tables. Translators choose it, because SHORT_DATE_FORMAT suits German
# (30.11.2026) but is ambiguous in English (11/30/2026).
TABLE_DATE_FORMAT: Final = pgettext_lazy("a date format of Django that fits tables", "DATE_FORMAT")
EMPTY_VALUE: Final = "–"  # noqa: RUF001  (a dash, not a minus)
MIN_SHOWN_FRACTION: Final = 0.0005  # A smaller share would be rounded to 0.0%.
MAX_CHARACTERS: Final = 20_000
MAX_SUMMARY_CHARACTERS: Final = 300


def number(value: int) -> str:
    """Format an integer with the active language's thousands separators."""
    if get_language() is None:
        return f"{value:,}"
    return str(number_format(value, use_l10n=True, force_grouping=True))


def rounded(estimate: int) -> int:
    """Round an estimate to three significant digits, so that it does not look exact."""
    return round(estimate, -max(0, len(str(estimate)) - 3))


def ranges(numbers: Iterable[int], dash: str = "-") -> Iterator[str]:
    """Yield ascending numbers as strings, with consecutive ones collapsed to "first-last"."""
    # Within a run of consecutive numbers, each exceeds its index by the same amount.
    for _offset, pairs in groupby(enumerate(numbers), key=lambda pair: pair[1] - pair[0]):
        run = [value for _index, value in pairs]
        yield f"{run[0]}{dash}{run[-1]}" if len(run) > 1 else str(run[0])


def count(value: Count) -> str:
    """Format a count. A count that was cut off at its limit ends in "+"."""
    return f"{number(value.shown)}{'+' if value.more else ''}"


def backlog(value: Count) -> str:
    """
    Format a count, with "10,000+" for anything larger. Pages count up to different limits, and this makes them agree.

    Use `count()` for a figure that must stay exact, such as the size of a batch.
    """
    return count(value.cut_off())


def counted(text: Any) -> Callable[[int], str]:
    """
    Return a function that formats a number with `text`, such as "1,200 jobs" for 1200.

    `text` is `ngettext_lazy("%(number)s job", "%(number)s jobs", "count")` or the like, where `count` chooses the form.
    """
    return lambda value: str(text % {"count": value, "number": number(value)})


def decimal(value: float) -> str:
    """Format a number with no decimal places from 100 up, one from 1 to 100, and two below 1."""
    if 0 < value < 0.01:
        return gettext("below %(number)s") % {"number": number_format(0.01, decimal_pos=2, use_l10n=True)}
    if value >= 99.95 or value == int(value):  # With one place, 99.95 would be shown as 100.0.
        places = 0
    elif value >= 1:
        places = 1
    else:
        places = 2
    return str(number_format(round(value, places), decimal_pos=places, use_l10n=True, force_grouping=True))


def percent(share: float) -> str:
    """Format a fraction between 0 and 1 as a percentage. Only exactly 0 and 1 are shown as 0% and 100%."""
    if 0 < share < MIN_SHOWN_FRACTION:
        return _percent(gettext("below %(number)s%%"), MIN_SHOWN_FRACTION, places=2)
    if 1 - MIN_SHOWN_FRACTION < share < 1:
        return _percent(gettext("above %(number)s%%"), 1 - MIN_SHOWN_FRACTION, places=2)
    return _percent(gettext("%(number)s%%"), share, places=0 if share in {0, 1} else 1)


def _percent(template: str, share: float, *, places: int) -> str:
    percentage = number_format(round(share * 100, places), decimal_pos=places, use_l10n=True)
    return _non_breaking(template % {"number": percentage})


def timestamp(at: datetime | None) -> str:
    """Format a timestamp in the current time zone, including seconds. The admin omits the date if it is today."""
    if at is None or get_language() is None:  # Output of the command line may be read on another day.
        return dated_timestamp(at)
    local = _local(at)
    today = datetime.now(local.tzinfo).date()
    return f"{local:%H:%M:%S}" if local.date() == today else dated_timestamp(at)


def dated_timestamp(at: datetime | None) -> str:
    """Format a timestamp like `timestamp()`, but always with its date, for a text that is stored."""
    if at is None:
        return ""
    local = _local(at)
    if get_language() is None:
        return f"{_local(aware(at)):%Y-%m-%d %H:%M:%S %Z}"
    return f"{_non_breaking(date_format(local, str(TABLE_DATE_FORMAT)))} {local:%H:%M:%S}"


def exact_timestamp(at: datetime) -> str:
    """Format a timestamp in the current time zone with its offset and any microseconds, so that it is unambiguous."""
    return _local(aware(at)).isoformat(" ")


def _local(at: datetime) -> datetime:
    try:
        return localtime(at) if is_aware(at) else at
    except OverflowError:  # The conversion overflows near datetime.min and datetime.max.
        return at


def age(seconds: float) -> str:
    """Format a duration in its two largest units, joined by non-breaking spaces."""
    return _non_breaking(_age(max(0.0, seconds)))


def age_or_dash(seconds: float | None) -> str:
    """Format a duration like `age()`, or return a dash if there is none."""
    return EMPTY_VALUE if seconds is None else age(seconds)


def precise_age(seconds: float | None) -> str:
    """Format a duration like `age_or_dash()`, but never round it by more than 5 %."""
    if seconds is not None and 0 < seconds < 0.01:
        milliseconds = number_format(round(seconds * 1000, 1), decimal_pos=1, use_l10n=True)
        return _non_breaking(gettext("%(milliseconds)s ms") % {"milliseconds": milliseconds})
    return age_or_dash(seconds)


def period(seconds: float) -> str:
    """Format a declared duration like `age()`, but a whole number of days, hours, minutes or seconds in one unit."""
    if seconds % DAY == 0:
        return _non_breaking(gettext("%(days)d d") % {"days": seconds // DAY})
    if seconds % HOUR == 0:
        return _non_breaking(gettext("%(hours)d h") % {"hours": seconds // HOUR})
    if seconds % MINUTE == 0:
        return _non_breaking(gettext("%(minutes)d min") % {"minutes": seconds // MINUTE})
    if seconds % 1 == 0:
        return _non_breaking(gettext("%(seconds)s s") % {"seconds": int(seconds)})
    return age(seconds)


def _age(seconds: float) -> str:
    if seconds < 1:
        return gettext("%(milliseconds)d ms") % {"milliseconds": round(seconds * 1000)}
    if seconds < 10:
        return gettext("%(seconds)s s") % {"seconds": number_format(round(seconds, 1), decimal_pos=1, use_l10n=True)}
    return in_two_units(round(seconds))


def in_two_units(whole: int) -> str:
    """Format a whole number of seconds in its two largest units."""
    if whole < MINUTE:
        return gettext("%(seconds)s s") % {"seconds": whole}
    if whole < HOUR:
        return gettext("%(minutes)d min %(seconds)d s") % {"minutes": whole // MINUTE, "seconds": whole % MINUTE}
    if whole < DAY:
        return gettext("%(hours)d h %(minutes)d min") % {"hours": whole // HOUR, "minutes": whole % HOUR // MINUTE}
    return gettext("%(days)d d %(hours)d h") % {"days": whole // DAY, "hours": whole % DAY // HOUR}


def _non_breaking(text: str) -> str:
    return text.replace(" ", "\u00a0")


def shortened(text: str, max_characters: int) -> str:
    """Truncate a string for a table cell, and escape its control characters."""
    return printable(text if len(text) <= max_characters else f"{text[:max_characters]}…")


def paused_by(person: str, at: datetime | None) -> str:
    """Return who paused a queue or a schedule, and when."""
    return gettext("by %(person)s, %(time)s") % {
        "person": printable(person) or gettext("an unknown user"),
        "time": timestamp(at),
    }


def table(rows: list[Any], limit: int) -> dict[str, Any]:
    """Return the context of a table whose query had this limit. If `most` is set, the template says that it was reached."""
    return {"rows": rows, "most": number(limit) if len(rows) >= limit else ""}


def first_rows(rows: list[Any], limit: int) -> dict[str, Any]:
    """Return the context of a table that is cut at `limit` rows. If `most` is set, the template says that there are more."""
    return {"rows": rows[:limit], "most": number(limit) if len(rows) > limit else ""}


def between(start: datetime | None, end: datetime | None) -> str:
    """Format the duration between two timestamps, or return "" if either is missing."""
    return age((end - start).total_seconds()) if start and end else ""


def printable(text: str, max_characters: int | None = None) -> str:
    """Escape control characters, except line breaks and tabs. A truncated text ends with a notice of its length."""
    if max_characters is not None and len(text) > max_characters:
        left_out = gettext("… truncated (%(number)s characters in total)") % {"number": number(len(text))}
        text = f"{text[:max_characters]}\n{left_out}"
    # Return a plain str, so that templates also escape a name that was marked as safe.
    return str.__str__(escaped(text, keep_layout=True))


# --- HTML fragments and labels shared by several admin pages ------------------------------------------------


def link(url: str, text: Any) -> SafeString | str:
    """Return the text as a link, or alone if `url` is empty because the user may not view the page."""
    return format_html('<a href="{}">{}</a>', url, text) if url else str(text)


def status_html(status: DisplayStatus) -> SafeString:
    """Return a coloured status label, with the reason as its tooltip."""
    return format_html(
        '<span class="pgbus-state pgbus-{}" title="{}">{}</span>', status.kind.value, status.reason, status.state
    )


def path_html(path: str) -> SafeString:
    """Return a task's dotted path as HTML that can wrap at the dots."""
    path = printable(path)
    parts = format_html_join(mark_safe(".<wbr>"), "{}", ((part,) for part in path.split(".")))
    return format_html('<span class="pgbus-path" title="{}">{}</span>', path, parts)


def topic_html(topic: str | None) -> SafeString:
    """Return an event's topic as HTML. A row inserted without `publish` may have no topic, and gets a placeholder."""
    if topic is None:
        return format_html('<span class="pgbus-quiet">{}</span>', gettext("without a topic"))
    return format_html("<code>{}</code>", printable(topic))


def dead_letter_summary(reason: str, attempts: int) -> str:
    """Return why a job failed permanently (became a dead letter), and after how many attempts."""
    text = ngettext("%(reason)s, after %(number)s attempt", "%(reason)s, after %(number)s attempts", attempts)
    # The model is not imported, because asgi.py may import this module (through the MCP server) before Django is set up.
    model: Any = apps.get_model("pgbus", "DeadLetter")
    label = dict(model.Reason.choices).get(reason, reason)
    return text % {"reason": label, "number": number(attempts)}


def as_json(value: Any, indent: int | None = None) -> str:
    """Return a masked value as JSON. The mask is not quoted, and also replaces a value that is nested too deeply."""
    try:
        return MASK if value is MASK else json.dumps(value, ensure_ascii=False, indent=indent)
    except (ValueError, RecursionError):
        return MASK


def pretty(value: Any) -> str:
    """Return a masked value as indented JSON, truncated if it is long."""
    return printable(as_json(value, indent=2), MAX_CHARACTERS)


def error_summary(exception: Any, traceback: Any) -> str:
    """Return a one-line summary of an error, such as "ValueError: bad date", from its class name and traceback."""
    name = str(exception or "").rpartition(".")[2]
    message = message_in(str(traceback or ""), name)
    summary = ": ".join(part for part in (name, message) if part)
    return shortened(summary, MAX_SUMMARY_CHARACTERS)
