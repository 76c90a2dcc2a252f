"""
Decide whether a job contains the search text.

The decision is made here, on masked values, and never by SQL. `Matcher.patterns` let PostgreSQL skip the jobs that cannot
match, but only for code that declares nothing sensitive. Every job of other code is fetched and masked whatever the text
is, so the work that a search does, and therefore how far it gets in its time, does not depend on a secret.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Any, Final
from uuid import UUID

from django_pgbus.formats.document import external_id_in
from django_pgbus.jobs import constraints
from django_pgbus.postgres.keys import key_problem
from django_pgbus.postgres.values import first_missing
from django_pgbus.reporting.job import step_secrets
from django_pgbus.reporting.masking import ELLIPSIS, Codes, arguments_of, masked_payload, stored_attempts
from django_pgbus.tasks.masking import MASK, has_injected_arguments
from django_pgbus.tasks.policy import SensitiveSteps
from django_pgbus.tasks.results import parsed_id
from django_pgbus.tasks.scrubbing import Scrubber, key_masker, masked_key

MIN_EVENT_ID_PART: Final = 8  # A shorter text, such as "42", would match many event ids by chance.
MAX_PRESELECTED_CHARACTERS: Final = 64  # keeps the regular expression that PostgreSQL compiles small
MAX_PRESELECTED_WORDS: Final = 4  # the longest ones
TRACE_HEADERS: Final = frozenset({"traceparent", "tracestate", "baggage"})

# A stack frame with its source lines, or a traceback's heading. Line numbers and `*args` would match almost every job.
_FRAMES: Final = re.compile(
    r'^([ |]*)  File ".*", line \d+.*(?:\n\1    .*)*|^[ |+]*(?:Exception Group )?Traceback \(most recent call last\):$',
    re.MULTILINE,
)
_UUID: Final = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_UUID_WITHOUT_HYPHENS: Final = re.compile(r"[0-9a-fA-F]{32}")
_ENDS_WITH_VALUE: Final = re.compile(r'(?:\w ?=|":) ?[^\s=]*\w$')
# Inside a longer string, a name or value ends where its word or number does: "id=42" is not in "id=42.5" or "old_id=42".
_NAME_START: Final = r"(?<!\w)"
_VALUE_END: Final = r"(?![.@-]?\w)"
# A word, a phrase in quotation marks, or a name with either.
_WORD: Final = re.compile(r"""(?:[\w.-]+ ?= ?)?(?:"(?:[^"\\]|\\.)+",?(?!\S)|'[^']+',?(?!\S)|\S+)""")
_ENDING: Final = re.compile(r"[0-9A-Za-z]{1,5}\Z")
_SHOWN_ESCAPE: Final = re.compile(r"\\(?:[nrt]|x[0-9a-f]{2}|u[0-9a-f]{4})")


class Matcher:
    """
    A search text. A job matches if it contains the whole text or, without `phrase`, each of its words.

    `id` is the job id that the text spells, if any. `patterns` are the regular expressions for SQL, which must all match.
    """

    def __init__(self, text: str, *, phrase: bool = False) -> None:
        self.id = parsed_id(text.removeprefix("#"))
        self.codes = Codes()
        self._whole = _Term(text)
        is_json = text[0] in '"{' and pairs_in(text)
        words = sorted(dict.fromkeys([] if is_json or phrase else _WORD.findall(text)), key=len, reverse=True)
        self._words = [_Term(word) for word in words if word != text]
        # A short pattern without alternatives rules out most jobs, and costs PostgreSQL about half as much.
        ending = [] if is_json or "\\" in text else list(map(_preselecting, _ENDING.findall(text)))
        either = [f"{self._whole.pattern}|{word.pattern}" for word in self._words[:MAX_PRESELECTED_WORDS]]
        self.patterns = ending + (either or [self._whole.pattern])

    def matches(self, job: Any) -> bool:
        """Return whether a row of `scan_sql.CANDIDATES` contains the text."""
        if job.id == self.id:
            return True
        texts = list(self._texts(job))
        return self._whole.is_in(texts) or (bool(self._words) and all(word.is_in(texts) for word in self._words))

    def _texts(self, job: Any) -> Iterator[Any]:
        """Yield the searchable strings and event ids of a job and the (name, value) pairs of its arguments, masked."""
        code = self.codes.of(job.task, job.topic, job.event_id)
        yield from (job.task, job.topic or "", job.event_id or "")
        attempts = stored_attempts(job.errors)
        yield from (str(attempt.get("exception") or "") for attempt in attempts)
        shown = masked_payload(code, job.payload)
        if shown is None and not code.plain:
            return  # The secrets are unknown, and the keys and error messages may quote them.
        secrets = [] if shown is None else shown.secrets
        if shown is not None:
            args, kwargs = arguments_of(code, shown)
            yield from _strings([args, kwargs])
            if code.kind == "task" and not has_injected_arguments(code.found, args, kwargs):
                yield from zip(code.parameters, args, strict=False)
            if code.kind == "handler":
                if external_id := external_id_in(job.payload):
                    yield masked_key(external_id, secrets)
                headers = [value for name, value in shown.document["headers"].items() if name not in TRACE_HEADERS]
                # The correlation and causation headers usually hold event ids.
                yield from (
                    UUID(text) if isinstance(text, str) and _UUID.fullmatch(text) else text
                    for text in _strings(headers)
                )
        bound = constraints.parse_or_empty(job.constraints)
        keys = {rule.label for rule in bound.rules}
        yield from (masked_key(key, secrets) for key in {*keys, bound.name_of(job.key)} if key)
        if job.message_keys and (of_steps := step_secrets(job.id, SensitiveSteps.of(code.sensitive))) is not None:
            yield from map(key_masker([*secrets, *of_steps]), job.message_keys)
        if attempts:
            scrub = Scrubber(secrets)
            # Mask before removing the frames: a secret of several lines may itself look like one.
            yield from (_FRAMES.sub("", scrub(str(attempt.get("traceback") or ""))) for attempt in attempts)


class _Term:
    """A phrase, or names with their values. `pattern` matches the stored text of every job that contains it."""

    def __init__(self, text: str) -> None:
        # Pages escape control characters, and end a shortened text with an ellipsis.
        stored = _SHOWN_ESCAPE.sub(lambda found: found[0].encode().decode("unicode_escape"), text.rstrip(ELLIPSIS))
        forms = [text, "" if key_problem(stored) else stored, copied_value(text)]
        forms += [str(UUID(text))] if _UUID_WITHOUT_HYPHENS.fullmatch(text) else []
        forms = list(filter(None, dict.fromkeys(forms)))
        pairs = pairs_in(text)
        patterns = [_preselecting(form.removeprefix("=") or form) for form in forms]  # A positional value has no "=".
        for name, value in list(pairs.items())[:1]:  # Any one of the pairs is enough to preselect.
            if isinstance(value, (list, dict)):  # The spacing inside the stored value is unknown.
                patterns.append(_preselecting(name))
            else:
                end = '"?[],]' if len(_scalar(value)) <= MAX_PRESELECTED_CHARACTERS else ""
                by_position = f'[[,] ?"?{_preselecting(_scalar(value))}{end}'
                patterns += [_preselecting(f"{name}={_scalar(value)}"), by_position]
        self.pattern = "|".join(dict.fromkeys(patterns))
        self._pairs = {_folded(name, value) for name, value in pairs.items()}
        start = _NAME_START if pairs and text[0] not in '"{' else ""
        end = _VALUE_END if _ENDS_WITH_VALUE.search(text) or (pairs and text[-1].isalnum()) else ""
        phrase = "|".join("".join(map(_in_any_case, form)) for form in forms)
        self._search = re.compile(f"{start}(?:{phrase}){end}").search
        self._reads_event_id = len(text) >= MIN_EVENT_ID_PART

    def is_in(self, texts: list[Any]) -> bool:
        missing = set(self._pairs)
        for found in texts:
            if not isinstance(found, tuple):
                if (isinstance(found, str) or self._reads_event_id) and self._search(str(found)):
                    return True
            elif not self._pairs:
                if any(map(self._search, _spellings(*found))):
                    return True
            elif any(found[0].casefold() == name for name, _value in missing):
                missing.discard(_folded(*found))
                if not missing:
                    return True
        return False


def _preselecting(text: str) -> str:
    return "".join(map(_as_stored, text[:MAX_PRESELECTED_CHARACTERS]))


def _strings(pending: list[Any]) -> Iterator[str | tuple[str, Any]]:
    """Yield the values in decoded JSON as strings, and the items of its dicts."""
    while pending:
        match value := pending.pop():
            case list():
                pending += value
            case dict():
                pending += value.values()
                yield from value.items()
            case _ if value is not MASK:
                yield _scalar(value)


def _spellings(name: str, value: Any) -> Iterator[str]:
    """Yield an item as a preview shows it, for texts such as `order_id=` that are not a complete pair."""
    yield name if value is MASK or isinstance(value, (list, dict)) else f"{name}={_scalar(value)}"
    if isinstance(value, str) and value is not MASK:
        yield f'{name}="{value}"'


def _folded(name: str, value: Any) -> tuple[str, str]:
    try:
        return name.casefold(), _scalar(value).casefold()
    except RecursionError:
        return name.casefold(), ""


def _scalar(value: Any) -> str:
    return value if isinstance(value, str) else str(value) if type(value) is int else json.dumps(value)


def _cases(character: str) -> list[str]:
    cases = {character, character.lower(), character.upper(), character.upper().lower()}
    return sorted(case for case in cases if len(case) == 1)


def _in_any_case(character: str) -> str:
    return f"[{''.join(map(re.escape, _cases(character)))}]"


def _as_stored(character: str) -> str:
    """
    Return a PostgreSQL regular expression for a character in any case, as plain text or inside a JSON string.

    The cases are spelled out, because the database's own case folding depends on its locale.
    """
    if character < " ":
        return ".{1,6}"
    if character == "=":
        return '(?:=|"[[:space:]]*:[[:space:]]*"?)'
    if character in '"\\/':
        return f"\\\\?\\{character}"
    if character.isascii():
        return f"[{character.lower()}{character.upper()}]" if character.isalnum() else f"\\{character}"
    cases = [case for case in _cases(character) if first_missing(case) is None]
    return f"(?:{'|'.join(cases)})" if cases else ".*"


# --- Recognize `name=value` in a search text, and JSON that was copied from a job's page --------------------

_PAIR: Final = re.compile(r"([\w.-]+) ?= ?([^=].*)", re.DOTALL)


def pairs_in(text: str) -> dict[str, Any]:
    """Return the names and values of `order_id=42` or `"order_id": 42, "user": "ann"`, or {} for any other text."""
    text = text.removesuffix(",")
    if pair := _PAIR.fullmatch(text):
        name, value = pair.groups()
        if len(value) > 1 and value[0] == value[-1] == "'":
            return {name: value[1:-1]}
        decoded = _decoded(value)
        # A number stays as it was typed, because "19.90" may be a stored Decimal.
        return {name: decoded if isinstance(decoded, (str, list, dict)) else value}
    decoded = _decoded(text if text.startswith("{") else f"{{{text}}}")
    return decoded if isinstance(decoded, dict) else {}


def copied_value(text: str) -> str:
    """Return the string or number in a line of a JSON list, such as `"ann",`, or "" for any other text."""
    text = text.removesuffix(",")
    decoded = _decoded(text)
    return decoded if isinstance(decoded, str) else text if isinstance(decoded, (int, float)) else ""


def _decoded(text: str) -> Any:
    """Return the JSON value, or None if `text` is not JSON or the value cannot be sent to PostgreSQL."""
    try:
        value = json.loads(text)
        return None if key_problem(json.dumps(value, ensure_ascii=False)) else value
    except (ValueError, RecursionError):
        return None
