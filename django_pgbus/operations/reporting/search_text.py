"""
Decide whether a job contains the search text.

The decision is made here, on masked values, and never by SQL. `Matcher.patterns` let PostgreSQL skip jobs by their stored
JSON, but only if their task or handler declares nothing sensitive and no key is named like a credential. All other jobs are
fetched and masked, whatever the text is. Otherwise the speed of a search could reveal whether the text occurs in a secret.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Any, Final
from uuid import UUID

from django_pgbus.concurrency.policy import BoundLimit
from django_pgbus.limits.debounce.policy import BoundDebounce, hashed_key
from django_pgbus.operations.reporting.job.steps import step_secrets
from django_pgbus.operations.reporting.masking import (
    ELLIPSIS,
    Code,
    Codes,
    MaskedPayload,
    arguments_of,
    masked_payload,
    stored_attempts,
)
from django_pgbus.storage.formats.document import external_id_in
from django_pgbus.storage.jobs import constraints
from django_pgbus.storage.postgres.keys import key_problem
from django_pgbus.storage.postgres.values import first_unstorable
from django_pgbus.tasks import secret_keys, tenant_keys
from django_pgbus.tasks.masking import MASK, has_injected_arguments
from django_pgbus.tasks.policy import SensitiveSteps
from django_pgbus.tasks.results import parsed_id
from django_pgbus.tasks.rules import merging_rule
from django_pgbus.tasks.scrubbing import Scrubber, key_masker, masked_key

MIN_EVENT_ID_PART: Final = 8  # A shorter text, such as "42", would match many event ids by chance.
MAX_PRESELECTED_CHARACTERS: Final = 64  # keeps the regular expression that PostgreSQL compiles small
MAX_PRESELECTED_WORDS: Final = 4
TRACE_HEADERS: Final = frozenset({"traceparent", "tracestate", "baggage"})

# A stack frame with its source lines, or a traceback's heading. Line numbers and `*args` would match almost every job.
_FRAMES: Final = re.compile(
    r'^([ |]*)  File ".*", line \d+.*(?:\n\1    .*)*|^[ |+]*(?:Exception Group )?Traceback \(most recent call last\):$',
    re.MULTILINE,
)
_UUID: Final = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_UUID_WITHOUT_HYPHENS: Final = re.compile(r"[0-9a-fA-F]{32}")
_ENDS_WITH_VALUE: Final = re.compile(r'(?:\w ?=|":) ?[^\s=]*\w$')  # `refused id=42` or `{"id": 42`
# Inside a longer string, a name or value ends where its word or number does: "id=42" is not in "id=42.5" or "old_id=42".
_NAME_START: Final = r"(?<!\w)"
_VALUE_END: Final = r"(?![.@-]?\w)"
# A word, a phrase in quotation marks, or a name with either.
_WORD: Final = re.compile(r"""(?:[\w.-]+ ?= ?)?(?:"(?:[^"\\]|\\.)+",?(?!\S)|'[^']+',?(?!\S)|\S+)""")
_LAST_CHARACTERS: Final = re.compile(r"[0-9A-Za-z]{1,5}\Z")
_SHOWN_ESCAPE: Final = re.compile(r"\\(?:[nrt]|x[0-9a-f]{2}|u[0-9a-f]{4})")  # a control character, as pages print it

# An argument's name and value. An operator types it as `order_id=42`, or copies `"order_id": 42` from a page.
Pair = tuple[str, Any]
# One part of a job in which to search. An event id stays a UUID, so that a short text is not compared with it.
Part = str | UUID | Pair


class Matcher:
    """
    A search text. A job matches if it contains the whole text or, without `phrase`, each of its words.

    `id` is the job id that the text spells, if any, and `key` the stored key that it would spell or refer to.
    `patterns` are the regular expressions for SQL, which must all match.
    """

    def __init__(self, text: str, *, phrase: bool = False) -> None:
        self.id = parsed_id(text.removeprefix("#"))
        self.key = secret_keys.resolve(text)
        self.is_encrypted_key = self.key != text
        self.codes = Codes()
        self._text = text
        self._whole = _Term(text)

        # Copied JSON, such as `"id": 42, "user": "ann"`, is compared pair by pair, and not split at its spaces.
        is_json = text[0] in '"{' and bool(pairs_in(text))
        words = [] if is_json or phrase else _words_longest_first(text)
        self._words = [_Term(word) for word in words if word != text]

        self.patterns: list[str] = []
        # First look for only the text's last few letters or digits, which every matching job contains. That does not hold
        # for JSON or a text with escapes, which may be stored differently from how they are typed.
        if not is_json and "\\" not in text and (ending := _LAST_CHARACTERS.search(text)):
            # A short pattern without alternatives rules out most jobs, and costs PostgreSQL about half as much.
            self.patterns.append(_sql_pattern(ending[0]))
        if self._words:
            # All patterns must match, so each also accepts a job that has the whole text instead of the word.
            self.patterns += [f"{self._whole.pattern}|{word.pattern}" for word in self._words[:MAX_PRESELECTED_WORDS]]
        else:
            self.patterns.append(self._whole.pattern)

    def matches(self, job: Any) -> bool:
        """Return whether a row of `scan_sql.CANDIDATES` contains the text."""
        if job.id == self.id:
            return True
        code = self.codes.of(job.task, job.topic, job.event_id)
        if self._is_key_of(job, code) or self._is_debounce_key_of(job, code):
            return True
        parts = list(_searchable_parts(job, code))
        if self._whole.is_in(parts):
            return True
        return bool(self._words) and all(word.is_in(parts) for word in self._words)

    def _is_key_of(self, job: Any, code: Code) -> bool:
        """Return whether the text names one of the job's stored keys. Only its encrypted reference names a secret one."""
        job_constraints = constraints.parse_or_empty(job.constraints)
        if self.key not in {job.key, *(rule.key for rule in job_constraints.rules)}:
            return False
        if self.is_encrypted_key:
            return True
        payload = masked_payload(code, job.payload)  # None if the secrets are unknown
        return payload is not None and MASK not in masked_key(job_constraints.name_of(self.key), payload.secrets)

    def debounce_key(self, code: Code) -> str:
        """Return the hash that a job of this code stores if the text is its debounce key, or "" if it is not debounced."""
        return hashed_key(code.imported, self._text) if is_debounced(code) else ""

    def _is_debounce_key_of(self, job: Any, code: Code) -> bool:
        """Return whether the text is the job's whole debounce key, with or without its tenant, and contains no secret."""
        rule = constraints.parse_or_empty(job.constraints).get(BoundDebounce) if is_debounced(code) else None
        if rule is None:
            return False
        with tenant_keys.of_job(job.payload):
            keys = {self._text, tenant_keys.prefixed(self._text)}
        if not any(hashed_key(code.imported, key) == rule.key for key in keys):
            return False
        payload = masked_payload(code, job.payload)  # None if the secrets are unknown
        return payload is not None and masked_key(self._text, payload.secrets) == self._text


def is_debounced(code: Code) -> bool:
    """Return whether the code is a task that declares `debounce`."""
    return code.kind == "task" and merging_rule(code.imported) is not None


def _words_longest_first(text: str) -> list[str]:
    distinct_words = dict.fromkeys(_WORD.findall(text))
    return sorted(distinct_words, key=len, reverse=True)


# --- The masked parts of a job ------------------------------------------------------------------------------


def _searchable_parts(job: Any, code: Code) -> Iterator[Part]:
    """Yield a job's names, exception classes, arguments, keys and error messages, all masked."""
    yield from (job.task, code.handler_path, job.topic or "", job.event_id or "")
    attempts = stored_attempts(job.errors)
    for attempt in attempts:
        yield str(attempt.get("exception") or "")

    payload = masked_payload(code, job.payload)
    if payload is not None:
        secrets = payload.secrets
        yield from _arguments(code, payload)
        if code.kind == "handler":
            yield from _event_id_and_headers(job.payload, payload)
    elif code.declares_no_secrets:  # The payload is malformed, but the keys and errors are safe to search.
        secrets = []
    else:
        return  # The secrets are unknown, and the keys and error messages may quote them.

    yield from _masked_keys(job, code, secrets)
    if attempts:
        scrub = Scrubber(secrets)
        for attempt in attempts:
            # Mask before removing the frames: a secret of several lines may itself look like one.
            traceback = scrub(str(attempt.get("traceback") or ""))
            yield _FRAMES.sub("", traceback)


def _arguments(code: Code, payload: MaskedPayload) -> Iterator[Part]:
    args, kwargs = arguments_of(code, payload)
    yield from _values_and_pairs([args, kwargs])
    # A positional argument is also found by its parameter's name, unless a decorator may have shifted the positions.
    if code.kind == "task" and not has_injected_arguments(code.imported, args, kwargs):
        yield from zip(code.parameters, args, strict=False)


def _event_id_and_headers(stored_payload: str, payload: MaskedPayload) -> Iterator[Part]:
    if external_id := external_id_in(stored_payload):
        yield masked_key(external_id, payload.secrets)
    # Only the values of the headers are searched, and not those that tracing adds.
    headers = [value for name, value in payload.document["headers"].items() if name not in TRACE_HEADERS]
    for part in _values_and_pairs(headers):
        # The correlation and causation headers usually hold event ids.
        yield UUID(part) if isinstance(part, str) and _UUID.fullmatch(part) else part


def _masked_keys(job: Any, code: Code, secrets: list[Any]) -> Iterator[Part]:
    """Yield the keys of the job's limits, its share, the key that it is parked for, and the keys of its messages."""
    job_constraints = constraints.parse_or_empty(job.constraints)
    names = {rule.label for rule in job_constraints.rules} | {job_constraints.name_of(job.key)}
    yield from (masked_key(name, secrets) for name in names if name)

    limit = job_constraints.get(BoundLimit)
    if limit and limit.share and (share := masked_key(limit.share_name, secrets)) != MASK:
        yield share

    if job.message_keys:
        # A workflow may have built a message key from the value of a sensitive step.
        secret_step_values = step_secrets(job.id, SensitiveSteps.of(code.sensitive))
        if secret_step_values is not None:  # Otherwise they are too large to mask, and the keys are not searched.
            yield from map(key_masker([*secrets, *secret_step_values]), job.message_keys)


def _values_and_pairs(pending: list[Any]) -> Iterator[str | Pair]:
    """Yield the scalars in decoded JSON as strings, and the items of its dicts, at any depth. This empties `pending`."""
    while pending:
        value = pending.pop()
        if isinstance(value, list):
            pending += value
        elif isinstance(value, dict):
            pending += value.values()
            yield from value.items()
        elif value is not MASK:
            yield _as_text(value)


def _as_text(value: Any) -> str:
    """Return a JSON value as it is searched: a string without quotation marks, and anything else as JSON."""
    if isinstance(value, str):
        return value
    return str(value) if type(value) is int else json.dumps(value)


# --- Comparing the parts with the text ----------------------------------------------------------------------


class _Term:
    """
    The whole search text or one of its words. It is a phrase, or one or more pairs.

    `pattern` is a regular expression for PostgreSQL, which matches the stored text of every job that contains the term.
    """

    def __init__(self, text: str) -> None:
        variants = _variants_of(text)
        pairs = pairs_in(text)
        self.pattern = _sql_pattern_of_term(variants, pairs)
        self._regex = _python_regex(text, variants, has_pairs=bool(pairs))
        self._pairs = {_casefolded_pair(name, value) for name, value in pairs.items()}
        self._may_be_event_id = len(text) >= MIN_EVENT_ID_PART

    def is_in(self, parts: list[Part]) -> bool:
        """Return whether one of a job's parts contains the term as text, or the job has all of the term's pairs."""
        missing_pairs = set(self._pairs)
        for part in parts:
            if not isinstance(part, tuple):
                # A part that is not a string is an event's UUID, which a short text such as "42" would match by chance.
                if (isinstance(part, str) or self._may_be_event_id) and self._regex.search(str(part)):
                    return True
                continue

            name, value = part
            if not self._pairs:  # The term may be a part of a pair, such as `order_id=`.
                if any(map(self._regex.search, _pair_as_texts(name, value))):
                    return True
            # Compare the name first, so that only the values of those names are converted to text.
            elif any(name.casefold() == missing_name for missing_name, _value in missing_pairs):
                missing_pairs.discard(_casefolded_pair(name, value))
                if not missing_pairs:
                    return True
        return False


def _variants_of(text: str) -> list[str]:
    """Return the text itself, and the stored texts from which an operator may have copied it."""
    variants = [text]

    # Pages escape control characters, and end a shortened text with an ellipsis.
    unescaped = _SHOWN_ESCAPE.sub(lambda escape: escape[0].encode().decode("unicode_escape"), text.rstrip(ELLIPSIS))
    if not key_problem(unescaped):  # PostgreSQL would reject a NUL, for example.
        variants.append(unescaped)

    variants.append(copied_value(text))
    if _UUID_WITHOUT_HYPHENS.fullmatch(text):
        variants.append(str(UUID(text)))
    return [variant for variant in dict.fromkeys(variants) if variant]


def _python_regex(text: str, variants: list[str], *, has_pairs: bool) -> re.Pattern[str]:
    """
    Return an expression for any of the variants, in any case.

    A name at the text's start and a value at its end must be whole: "id=42" matches neither "old_id=42" nor "id=425".
    """
    starts_with_name = has_pairs and text[0] not in '"{'
    ends_with_value = _ENDS_WITH_VALUE.search(text) or (has_pairs and text[-1].isalnum())
    start = _NAME_START if starts_with_name else ""
    end = _VALUE_END if ends_with_value else ""
    any_variant = "|".join(map(_in_any_case, variants))
    return re.compile(f"{start}(?:{any_variant}){end}")


def _in_any_case(text: str) -> str:
    """Return "[Aa][Bb]" for "ab"."""
    character_classes = ("".join(map(re.escape, _cases(character))) for character in text)
    return "".join(f"[{cases}]" for cases in character_classes)


def _cases(character: str) -> list[str]:
    """Return a character in all its cases, except those that take several characters, as "SS" does for "ß"."""
    cases = {character, character.lower(), character.upper(), character.upper().lower()}
    return sorted(case for case in cases if len(case) == 1)


def _pair_as_texts(name: str, value: Any) -> Iterator[str]:
    """Yield a job's pair as an operator may have seen it: `user=ann` and `user="ann"`."""
    if value is MASK or isinstance(value, (list, dict)):
        yield name
        return
    yield f"{name}={_as_text(value)}"
    if isinstance(value, str):
        yield f'{name}="{value}"'


def _casefolded_pair(name: str, value: Any) -> tuple[str, str]:
    """Return a pair as lower-case text, for comparing. A value that is nested too deeply to convert counts as ""."""
    try:
        return name.casefold(), _as_text(value).casefold()
    except RecursionError:
        return name.casefold(), ""


# --- The regular expressions with which PostgreSQL preselects jobs, by their stored JSON --------------------


def _sql_pattern_of_term(variants: list[str], pairs: dict[str, Any]) -> str:
    # A positional value is stored without a name, so look for "42" if the text is "=42".
    alternatives = [_sql_pattern(variant.removeprefix("=") or variant) for variant in variants]
    if pairs:
        name, value = next(iter(pairs.items()))  # A job needs all pairs, so any one of them is enough to preselect.
        alternatives += _sql_patterns_of_pair(name, value)
    return "|".join(dict.fromkeys(alternatives))


def _sql_patterns_of_pair(name: str, value: Any) -> list[str]:
    """Return patterns for an argument that is stored by name, as in `{"id": 42}`, or by position, as in `[7, 42]`."""
    if isinstance(value, (list, dict)):  # The spacing inside the stored value is unknown.
        return [_sql_pattern(name)]

    text = _as_text(value)
    by_name = _sql_pattern(f"{name}={text}")
    item_start = '[[,] ?"?'  # "[" or ",", and perhaps a space and a quotation mark
    # The pattern for a long value covers only its beginning, so it cannot require the item to end there.
    item_end = '"?[],]' if len(text) <= MAX_PRESELECTED_CHARACTERS else ""
    return [by_name, item_start + _sql_pattern(text) + item_end]


def _sql_pattern(text: str) -> str:
    return "".join(map(_sql_pattern_of_character, text[:MAX_PRESELECTED_CHARACTERS]))


def _sql_pattern_of_character(character: str) -> str:
    """
    Return a PostgreSQL regular expression for a character in any case, as plain text or inside a JSON string.

    The cases are spelled out, because the database's own case folding depends on its locale.
    """
    if character < " ":  # JSON escapes a control character, with up to six characters.
        return ".{1,6}"
    if character == "=":  # `id=42` is stored as `"id": 42` or `"id": "42"`.
        return '(?:=|"[[:space:]]*:[[:space:]]*"?)'
    if character in '"\\/':  # JSON may put a backslash before these.
        return f"\\\\?\\{character}"
    if character.isascii():
        return f"[{character.lower()}{character.upper()}]" if character.isalnum() else f"\\{character}"
    # A character that the database's encoding lacks cannot be sent, so anything may stand in its place.
    storable_cases = [case for case in _cases(character) if first_unstorable(case) is None]
    return f"(?:{'|'.join(storable_cases)})" if storable_cases else ".*"


# --- Recognize `name=value` in a search text, and JSON that was copied from a job's page --------------------

_PAIR: Final = re.compile(r"([\w.-]+) ?= ?([^=].*)", re.DOTALL)


def pairs_in(text: str) -> dict[str, Any]:
    """Return the names and values of `order_id=42` or `"order_id": 42, "user": "ann"`, or {} for any other text."""
    text = text.removesuffix(",")  # A line that was copied from indented JSON ends with one.
    if pair := _PAIR.fullmatch(text):
        name, value = pair.groups()
        if len(value) > 1 and value[0] == value[-1] == "'":  # a string as Python prints it
            return {name: value[1:-1]}
        decoded = _json_or_none(value)
        # A number stays as it was typed, because "19.90" may be a stored Decimal.
        return {name: decoded if isinstance(decoded, (str, list, dict)) else value}

    json_object = text if text.startswith("{") else "{" + text + "}"
    decoded = _json_or_none(json_object)
    return decoded if isinstance(decoded, dict) else {}


def copied_value(text: str) -> str:
    """Return the string or number in a line of a JSON list, such as `"ann",`, or "" for any other text."""
    text = text.removesuffix(",")
    decoded = _json_or_none(text)
    if isinstance(decoded, str):
        return decoded
    return text if isinstance(decoded, (int, float)) else ""


def _json_or_none(text: str) -> Any:
    """Return the JSON value, or None if `text` is not JSON or the value cannot be sent to PostgreSQL."""
    try:
        value = json.loads(text)
        return None if key_problem(json.dumps(value, ensure_ascii=False)) else value
    except (ValueError, RecursionError):
        return None
