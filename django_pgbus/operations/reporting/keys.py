"""
List and search the uniqueness, concurrency and rate keys in use, for the admin, the command line and MCP.

A key is stored as it is, or as a hash if it is long. Operators see its name, which is masked with the sensitive arguments
of a job that uses the key. A search never finds a key by its secret, because a result would confirm a guess. Links and
commands identify such a key by an encrypted reference instead.

A key is blocked if jobs are parked for it, and idle if no job holds or awaits it.

If the project's code overrides the limit of a key without jobs, nothing tells which part of the key is secret. The whole
key is then masked, provided that some task has both a key function and sensitive arguments.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final, NamedTuple, TypeVar

from django.apps import apps
from django.db import transaction

from django_pgbus.concurrency import share_ids
from django_pgbus.concurrency.policy import BoundLimit
from django_pgbus.conf import database
from django_pgbus.limits import concurrency_stats as concurrency_stats
from django_pgbus.limits import stats as limit_stats
from django_pgbus.limits.concurrency_stats import KeyStats
from django_pgbus.limits.overrides.operations import set_concurrency_limit, set_rate_limit
from django_pgbus.limits.rate import stats as rate_stats
from django_pgbus.limits.rate.policy import Rate, of_parked
from django_pgbus.limits.rate.stats import RateStats
from django_pgbus.limits.stats import Override, ShareStats, StoppedKey, all_stopped_keys, overrides
from django_pgbus.operations.reporting import keys_sql, shares
from django_pgbus.operations.reporting.key_masking import job_columns, key_names_of_jobs, masked_constraints
from django_pgbus.storage.jobs import constraints
from django_pgbus.storage.postgres.keys import StoredKey, key_problem, stored
from django_pgbus.storage.postgres.values import first_unstorable
from django_pgbus.storage.queues.stats import Count
from django_pgbus.tasks import default_keys, secret_keys
from django_pgbus.tasks.masking import MASK
from django_pgbus.tasks.secret_keys import ListedKey
from django_pgbus.uniqueness import stats as uniqueness_stats
from django_pgbus.uniqueness.stats import LockStats
from django_pgbus.utils.reprs import escaped

K = TypeVar("K", bound=ListedKey)
StuckKeys = Callable[[str], Sequence[str]]  # `StuckLookup.keys`. A list that is cut off keeps the keys that it returns.
MAX_KEYS: Final = rate_stats.MAX_KEYS
MAX_SEARCHED_KEYS_PER_KIND: Final = 50_000
MAX_SEARCH_LENGTH: Final = 2_000
# What a page may show in place of other characters, and the characters that are special in a LIKE pattern.
_UNRELIABLE_CHARACTERS: Final = re.compile(rf"(?:\s|{re.escape(MASK)}|\\(?:x..|u.{{4}}|U.{{8}}|.?)|[%_…])+")
_TRAILING_ELLIPSIS: Final = re.compile("(…|[.]{3})$")


@dataclass(frozen=True, slots=True)
class Search:
    """
    The keys to list. `text` is a key in its original or stored form, or its encrypted reference, or empty for all keys.

    A key that contains a sensitive value is found only by its reference or its masked name, never by that value.
    """

    text: str = ""
    preselected_keys: Sequence[str] = ()  # the stored keys that resemble `text`, which `accepts()` then checks
    longest_wait_first: bool = False  # By default, the key with the most parked jobs comes first.
    match_any_part: bool = False
    has_unsearched_keys: bool = False  # A table had too many keys to search them all.

    @classmethod
    def of(cls, text: str, *, match_any_part: bool = False, longest_wait_first: bool = False) -> Search:
        """
        Return a tolerant search, using one query to preselect the keys that resemble `text`.

        It also finds a key in another case, with other spaces, or as a page shows it: masked, escaped or truncated.
        """
        stripped = text.strip()
        if not stripped or key_problem(text) or len(text) > MAX_SEARCH_LENGTH:  # There is nothing that SQL can compare.
            return cls(text, longest_wait_first=longest_wait_first)
        if _is_reference(stripped):  # It names exactly one key.
            return cls(stripped, longest_wait_first=longest_wait_first)

        part = _TRAILING_ELLIPSIS.sub("", stripped)
        capitals = _non_ascii_letters(part)
        row = keys_sql.SIMILAR_KEYS.row(
            part=part,
            json_part=json.dumps(part)[1:-1],
            pattern=_UNRELIABLE_CHARACTERS.sub("%", f" {part} "),  # The added spaces become a wildcard at each end.
            capitals="".join(capitals),
            small="".join(map(str.lower, capitals)),
            reach=MAX_SEARCHED_KEYS_PER_KIND,
            most=MAX_KEYS,
            by_wait=longest_wait_first,
        )
        return cls(
            text,
            preselected_keys=[stripped, stored(stripped), *row.keys],
            longest_wait_first=longest_wait_first,
            match_any_part=match_any_part,
            has_unsearched_keys=row.cut_short,
        )

    @property
    def keys(self) -> list[str] | None:
        """Return the stored keys to read, or None for all."""
        return sorted({*_stored_forms(self.text), *self.preselected_keys}) if self.text else None

    def accepts(self, key: ListedKey) -> bool:
        """Return whether to list a key that was read, once its name is masked."""
        if not self.text:
            return True
        if key.key in _stored_forms(self.text) and not confirms_guess(self.text, key.name):
            return True

        typed = _normalized(self.text)
        name = _normalized(key.label)
        without_ellipsis = _TRAILING_ELLIPSIS.sub("", typed)
        if self.match_any_part:
            return without_ellipsis in name
        if without_ellipsis != typed:  # The text was copied from a page that had truncated it.
            return name.startswith(without_ellipsis)
        return name == typed

    def best(self, keys: list[K], weight: Callable[[K], float], limit: int) -> list[K]:
        """Return up to `limit` of the accepted keys. A search lists exact matches first, then by highest `weight`."""
        if not self.text:
            return keys[:limit]
        exact_keys = _stored_forms(self.text)
        typed = _normalized(self.text)

        def rank(key: K) -> tuple[bool, bool, float]:
            return key.key not in exact_keys, _normalized(key.label) != typed, -weight(key)

        return sorted(keys, key=rank)[:limit]


ALL: Final = Search()


def _non_ascii_letters(text: str) -> list[str]:
    """
    Return the text's letters outside ASCII, in both cases. In the C locale, PostgreSQL must be told how to lower them.

    A letter is left out if its lower case has several characters, or if the database's encoding lacks either case.
    """
    return [
        letter
        for letter in sorted({*text, *text.upper()})
        if not letter.isascii() and len(letter.lower()) == 1 and first_unstorable(letter + letter.lower()) is None
    ]


def _normalized(text: str) -> str:
    """Return text as a reader sees it, whether a page or a terminal has escaped its control characters."""
    return " ".join(re.sub(r"\\[nrt]", " ", escaped(text)).split()).lower()


def _none_stuck(waits_for: str) -> list[str]:
    return []


def unique_keys(
    search: Search = ALL, limit: int = MAX_KEYS, *, stuck: StuckKeys = _none_stuck
) -> list[tuple[LockStats, Count]]:
    """Return the blocked uniqueness keys and then those held longest, each with the number of jobs that wait for it."""
    keys = search.keys
    if keys is None:
        blocked_keys = concurrency_stats.blocked_keys("key", limit, by_wait=search.longest_wait_first)
        blocked_keys = concurrency_stats.cut_off(blocked_keys, limit, partial(stuck, "key"))
        keys = [*blocked_keys, *uniqueness_stats.oldest(limit)]

    held_locks = {lock.key: lock for lock in uniqueness_stats.describe_keys(keys)}
    locks = [held_locks[key] for key in dict.fromkeys(keys) if key in held_locks]
    if not search.text:  # A search is cut only further down, once all its candidates are masked and ranked.
        locks = locks[:limit]
    locks = _mask_and_filter(locks, _jobs_of_lock, search)

    waiter_counts = concurrency_stats.waiting_for([lock.key for lock in locks])

    def waiters(lock: LockStats) -> Count:
        return waiter_counts.get(lock.key, Count(0))

    locks = search.best(locks, weight=lambda lock: waiters(lock).number, limit=limit)
    return [(lock, waiters(lock)) for lock in locks]


def concurrency_keys(search: Search = ALL, limit: int = MAX_KEYS, *, stuck: StuckKeys = _none_stuck) -> list[KeyStats]:
    """Return the blocked concurrency keys, the others in use, and then the idle keys that have an override."""
    searched_keys = search.keys
    overrides_by_key = overrides("semaphore", searched_keys, limit)
    if searched_keys is None:
        candidates = concurrency_stats.busiest(
            limit,
            by_wait=search.longest_wait_first,
            fill_with=list(overrides_by_key),
            stuck=partial(stuck, "semaphore"),
        )
    else:
        candidates = concurrency_stats.describe_keys(searched_keys)

    keys = [key for key in candidates if key.slots or key.parked]
    idle_keys = {key.key: key for key in candidates if not (key.slots or key.parked)}
    # An idle key has no job from which to mask its name, so it takes the name that its override has stored.
    keys += [
        replace(idle_keys[key], name=override.name) for key, override in overrides_by_key.items() if key in idle_keys
    ]

    keys = _mask_and_filter(_with_declared_limits(keys), _jobs_of_concurrency_key, search)
    if search.longest_wait_first:
        return shares.with_shares(search.best(keys, weight=lambda key: key.oldest or 0, limit=limit))
    return shares.with_shares(search.best(keys, weight=lambda key: key.parked.number, limit=limit))


def masked_concurrency_keys(stored_keys: Sequence[str]) -> list[KeyStats]:
    """Describe concurrency keys that were read from the database, and not typed by a user."""
    keys = concurrency_stats.describe_keys(stored_keys)
    return shares.with_shares(_mask_and_filter(keys, _jobs_of_concurrency_key, ALL))


def _with_declared_limits(keys: list[KeyStats]) -> list[KeyStats]:
    """
    Fill in each missing `capacity` from the key's newest parked job, whose id is `highest`.

    The capacity comes from the key's semaphore row. A key may have none while it is paused or its jobs are not due.
    """
    job_ids = [key.highest for key in keys if key.highest and key.capacity is None]
    capacities = {}
    for id, stored_constraints in job_columns(job_ids, "id", "constraints"):
        if concurrency_limit := constraints.parse_or_empty(stored_constraints).get(BoundLimit):
            capacities[id] = concurrency_limit.to
    return [replace(key, capacity=capacities[key.highest]) if key.highest in capacities else key for key in keys]


def rate_keys(search: Search = ALL) -> list[RateStats]:
    """Return the blocked rate keys, the others in use, and then the idle keys that have an override."""
    searched_keys = search.keys
    rates = _read_rates(searched_keys)

    # Without a search, the blocked keys come first, ordered by their parked jobs or their longest wait. `_read_rates()`
    # returns only `MAX_KEYS` keys, so it may have left some of them out.
    blocked_keys = []
    if searched_keys is None and len(rates) > 1:
        blocked_keys = concurrency_stats.blocked_keys("rate", by_wait=search.longest_wait_first)
    if unread_keys := [key for key in blocked_keys if key not in rates]:
        rates |= _read_rates(unread_keys)

    overrides_by_key = overrides("rate", searched_keys, MAX_KEYS)
    # If there are more than `MAX_KEYS` overrides, those of the keys in `rates` may be missing, so ask for them by key.
    if searched_keys is None and len(overrides_by_key) == MAX_KEYS:
        overrides_by_key |= overrides("rate", list(rates), MAX_KEYS)
    if overrides_by_key:
        rates |= _overridden_rates(overrides_by_key, rates)

    def rank(key: RateStats) -> int:
        if key.key in blocked_keys:
            return blocked_keys.index(key.key)
        return MAX_KEYS if key.waiting else MAX_KEYS + 1  # After all blocked keys, those with waiting jobs come first.

    keys = sorted((key for key in rates.values() if key.rate or key.waiting or key.override), key=rank)
    keys = _mask_and_filter(keys, jobs_of=lambda key: [key.sample], search=search)
    return search.best(keys, weight=lambda key: key.waiting.number, limit=MAX_KEYS)


def _read_rates(keys: list[str] | None) -> dict[str, RateStats]:
    return {rate.key: rate for rate in rate_stats.keys(keys)}


def _overridden_rates(
    overrides_by_key: dict[str, Override], stored_rates: dict[str, RateStats]
) -> dict[str, RateStats]:
    """
    Return the rate keys that have an override, each with the limit that its code declares as its `rate`.

    That limit is read from a waiting job. Without one, it is the limit that workers applied before the override, or None.
    """
    waiters = _read_waiters([("rate", key) for key in overrides_by_key])
    job_ids = [key_waiters.sample_job_id for key_waiters in waiters.values() if key_waiters.sample_job_id]
    declared_rates = {
        id: of_parked(task, text).rate for id, task, text in job_columns(job_ids, "id", "task", "constraints")
    }

    rates = {}
    for key, override in overrides_by_key.items():
        key_waiters = waiters.get(("rate", key), _NO_WAITERS)
        stored_rate = stored_rates.get(key)
        rates[key] = RateStats(
            key=key,
            name=override.name,
            rate=declared_rates.get(key_waiters.sample_job_id) or _rate_before(override, stored_rate),
            next_in=stored_rate.next_in if stored_rate else 0.0,
            waiting=key_waiters.number,
            sample=key_waiters.sample_job_id,
            override=override,
            paused_queues=stored_rate.paused_queues if stored_rate else (),
        )
    return rates


def _rate_before(override: Override, stored_rate: RateStats | None) -> Rate | None:
    """Return the limit that a worker last applied to a key, unless that already was the override."""
    applied = stored_rate.rate if stored_rate else None
    if applied and (applied.to, applied.per) != (override.to, override.per):
        return applied
    return None


class _Waiters(NamedTuple):
    number: Count
    sample_job_id: int | None


_NO_WAITERS: Final = _Waiters(Count(0), None)


def _read_waiters(keys: list[tuple[str, str]]) -> dict[tuple[str, str], _Waiters]:
    """Return the waiters of those keys that have any. Each key is given with its kind, as in ("rate", "api")."""
    return {key: _Waiters(*waiters) for key, waiters in concurrency_stats.waiters(keys).items()}


def limited_key(kind: str, text: str) -> KeyStats | RateStats | None:
    """Return the concurrency ("semaphore") or rate key that `text` names, if it is in use or has an override."""
    if not text:
        return None
    search = Search(text)
    keys: Sequence[KeyStats | RateStats] = rate_keys(search) if kind == "rate" else concurrency_keys(search)
    # A text can stand for several stored keys. Prefer the one that it spells exactly.
    for key in keys:
        if key.key == secret_keys.resolve(text):
            return key
    return keys[0] if keys else None


def set_limit(kind: str, text: str, to: int | None, per: float | None = None) -> None:
    """Override the limit of the key that `text` names, and store the key's masked name for when it is idle."""
    listed_key = limited_key(kind, text)
    # A long key is stored as a hash. `StoredKey` keeps it from being hashed a second time.
    key = StoredKey(listed_key.key) if listed_key else secret_keys.resolve(text)
    with transaction.atomic(using=database()):
        if kind == "rate":
            set_rate_limit(key, to, per=per)
        else:
            set_concurrency_limit(key, to)
        # A name that is masked entirely tells nothing about the key, so it is not stored.
        if listed_key and listed_key.label != MASK:
            model: Any = apps.get_model("pgbus", "LimitOverride")
            model.objects.using(database()).filter(kind=kind, key=listed_key.key).update(name=listed_key.label)


def stopped_keys(search: Search = ALL) -> list[tuple[StoppedKey, Count]]:
    """Return the halted and paused keys and the open breakers, each with the number of jobs that wait for it."""
    keys = all_stopped_keys(search.keys, MAX_KEYS)
    waiters = _read_waiters([(key.waits_for, key.key) for key in keys]) if keys else {}

    def waiters_of(key: StoppedKey) -> _Waiters:
        return waiters.get((key.waits_for, key.key), _NO_WAITERS)

    keys = _mask_and_filter(keys, jobs_of=lambda key: [key.job, waiters_of(key).sample_job_id], search=search)
    return [(key, waiters_of(key).number) for key in keys]


def paused_shares(search: Search = ALL, limit: int = MAX_KEYS) -> list[ShareStats]:
    """Return the paused shares of the keys that `search` finds, even if neither a share nor its key has a job."""
    keys = search.keys
    listed = limit_stats.paused_shares(keys, limit)
    # An idle key is in none of the tables that were searched.
    if keys and search.preselected_keys and len(listed) < limit:
        listed += [share for share in limit_stats.paused_shares(None, limit) if share.key not in keys]
    return _masked_shares(listed, search)[:limit]


def share_of_key(key: str, share: str, *, may_guess: bool = False, even_if_unused: bool = False) -> ShareStats | None:
    """
    Return the share that these two texts or references name, if it has an override or a job that holds or awaits a slot.

    A share whose name is masked or cut short is found only by its reference,
    unless the caller `may_guess` its text.
    """
    stored_key = secret_keys.resolve(key)
    if key_problem(stored_key) or share_ids.share_problem(share):
        return None
    share_hash = share_ids.hash_of(secret_keys.resolve(share))
    listed_key = limited_key("semaphore", key)
    found = limit_stats.describe_share(listed_key.key if listed_key else stored(stored_key), share_hash)
    if listed_key:
        found = replace(found, name=listed_key.name)
    if found.sample is None:
        holders = concurrency_stats.holders_by_share([found.key], [share_hash]).get((found.key, share_hash))
        found = replace(found, sample=holders[0].message if holders else None)
    if not (found.sample or found.override is not None or found.has_weight or even_if_unused):
        return None

    [found] = _masked_shares([found], ALL)
    if confirms_guess(key, found.name):
        return None
    if _is_reference(share) or share == found.share_reference:
        return found
    return replace(found, share_name=found.share_name or share) if may_guess else None


def share_of_job(id: int, stored_constraints: str | None) -> ShareStats | None:
    """Return the share of a job, with the names that this job gives it, or None if it has none."""
    limit = shares.limit_with_share(stored_constraints)
    if limit is None:
        return None
    share = limit_stats.describe_share(limit.key, limit.share)
    return _masked_shares([replace(share, name=limit.name, sample=id)], ALL)[0]


def _masked_shares(listed: Sequence[ShareStats], search: Search) -> list[ShareStats]:
    """Mask the names of each share and its key as its `sample` job does. Keep those whose key `search` accepts."""
    jobs = job_columns([share.sample for share in listed if share.sample], "id", "task", "constraints")
    masked = masked_constraints(jobs)
    name_by_job = {
        id: limit.share_name for id, _task, text in jobs if (limit := shares.limit_with_share(masked.get(id, text)))
    }
    named = [replace(share, share_name=name_by_job.get(share.sample, share.share_name)) for share in listed]
    return _mask_and_filter(named, lambda share: [share.sample], search)


def set_share_limit(share: ShareStats, to: int | None) -> None:
    """Override the `each` of a share, and store its masked name for when it has no job."""
    text = secret_keys.resolve(share.share_reference)
    if share_ids.text_of(text) != text:  # The text is complete, and must not get the prefix of an active tenant.
        text = StoredKey(share.share_hash)
    with transaction.atomic(using=database()):
        set_concurrency_limit(StoredKey(share.key), to, share=text)
        if share.sample:
            model: Any = apps.get_model("pgbus", "LimitOverride")
            kind, key = share_ids.override_row(share.key, "each", share.share_hash)
            model.objects.using(database()).filter(kind=kind, key=key).update(name=share.share_name)


def unique_key(text: str) -> LockStats | None:
    """Return the uniqueness key with this stored form or reference, if it is held."""
    stored_key = secret_keys.resolve(text)
    lock = None if key_problem(stored_key) else uniqueness_stats.lock(stored_key)
    if not lock:
        return None
    locks = _mask_and_filter([lock], _jobs_of_lock, Search(text))
    return locks[0] if locks else None  # It is withheld if the text was a guess at its secret.


def concurrency_key(text: str) -> KeyStats | None:
    """Return the concurrency key with this stored form or reference, with all its slots, if it is in use."""
    stored_key = secret_keys.resolve(text)
    key = None if key_problem(stored_key) else concurrency_stats.key(stored_key)
    if not key:
        return None
    keys = _mask_and_filter([key], _jobs_of_concurrency_key, Search(text))
    return keys[0] if keys else None  # It is withheld if the text was a guess at its secret.


def named_concurrency_keys(texts: Sequence[str]) -> list[KeyStats]:
    """Return the concurrency keys with these stored forms or references, at most `MAX_KEYS`."""
    texts_by_key = {secret_keys.resolve(text): text for text in texts[:MAX_KEYS] if not key_problem(text)}
    keys = _mask_and_filter(concurrency_stats.describe_keys(list(texts_by_key)), _jobs_of_concurrency_key, ALL)
    return [key for key in keys if not confirms_guess(texts_by_key[key.key], key.name)]


def confirms_guess(search: str, name: str) -> bool:
    """Return whether showing the key called `name` as a result for `search` would confirm a guessed secret."""
    return bool(search) and MASK in name and not _is_reference(search)


def _is_reference(text: str) -> bool:
    return secret_keys.resolve(text) != text


def _mask_and_filter(keys: Sequence[K], jobs_of: Callable[[K], list[int | None]], search: Search) -> list[K]:
    """Mask each key with the sensitive arguments of the jobs that `jobs_of` names. Keep those that `search` accepts."""
    names = key_names_of_jobs([job_id for key in keys for job_id in jobs_of(key) if job_id])

    def named(key: K) -> K:
        # A name that a job has masked always wins. Otherwise prefer the key's stored name, which a hashed key lacks until a
        # job has taken it.
        name = names.get(key.key, "")
        return replace(key, name=name if MASK in name else key.name or name)

    return [key for key in map(named, keys) if search.accepts(key)]


def _jobs_of_lock(lock: LockStats) -> list[int | None]:
    """Return the id of the job that holds a uniqueness key, unless a batch does or the name is masked already."""
    return [] if lock.of_batch or MASK in lock.name else [lock.message]


def _jobs_of_concurrency_key(key: KeyStats) -> list[int | None]:
    """Return the ids of the key's first holder and its newest parked job, unless the name is masked already."""
    if MASK in key.name:
        return []
    first_holder = key.holders[0].message if key.holders else None
    return [first_holder, key.highest]


def _stored_forms(text: str) -> list[str]:
    """Return the stored keys that a text may mean: itself, its hash and, if it is a task's path, that task's default key."""
    key = secret_keys.resolve(text)
    if key_problem(key):
        return []
    return sorted({key, stored(key), stored(default_keys.meant_by(key))})
