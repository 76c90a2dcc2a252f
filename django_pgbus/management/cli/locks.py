"""`pgbus locks` and `pgbus limit`: list the keys that are in use, and change the limit of one."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Final

from django.core.management.base import CommandError
from django.db import transaction

from django_pgbus.conf import database
from django_pgbus.limits import secret_keys
from django_pgbus.limits.rate.policy import MAX_TO
from django_pgbus.management.cli import console
from django_pgbus.management.cli import options as shared
from django_pgbus.management.cli.base import Document, Options, Subcommand, UsageError
from django_pgbus.management.cli.console import Terminal
from django_pgbus.postgres.keys import MAX_KEY_BYTES, stored
from django_pgbus.reporting import keys as key_names
from django_pgbus.reporting.keys import MAX_KEYS
from django_pgbus.tasks.masking import MASK

HOLDERS_SHOWN: Final = 5


def _declare(parser: ArgumentParser) -> None:
    parser.add_argument("--key", help="Only this key. A key with a sensitive argument needs its `masked:` reference.")


def _run(terminal: Terminal, options: Options) -> None:
    search = shared.string(options, "key")
    found: dict[str, list[Document]] = {
        "stopped": [
            {
                "key": one.label,
                "reference": one.reference,
                "cause": one.cause,
                "job": one.job,
                "until": one.until,
                "parked": parked,
            }
            for one, parked in key_names.stopped_keys(search)
        ],
        "unique": [
            {
                "key": lock.label,
                "strategy": lock.strategy,
                "job": None if lock.of_batch else lock.message,
                "batch": lock.message if lock.of_batch else None,
                "held_seconds": lock.held_for,
                "parked": waiting,
            }
            for lock, waiting in key_names.unique_keys(search)
        ],
        "concurrency": [
            {
                "key": one.label,
                "reference": one.reference,
                "limit": one.limit,
                "declared_limit": one.capacity,
                "overridden": one.override is not None,
                "slots": one.slots,
                "jobs": [holder.message for holder in one.holders],
                "parked": one.parked,
                "longest_wait_seconds": one.oldest,
            }
            for one in key_names.concurrency_keys(search)
        ],
        "rates": [
            {
                "key": one.label,
                "reference": one.reference,
                "limit": one.override.to if one.override else one.rate and one.rate.to,
                "per_seconds": one.override.per if one.override else one.rate and one.rate.seconds,
                "declared_limit": one.rate and one.rate.to,
                "declared_per_seconds": one.rate and one.rate.seconds,
                "overridden": one.override is not None,
                "next_start_seconds": max(0.0, one.next_in),
                "parked": one.waiting,
            }
            for one in key_names.rate_keys(search)
        ],
    }
    terminal.result({**found, "more": any(len(rows) >= MAX_KEYS for rows in found.values())}, _render)


def _render(terminal: Terminal, locks: Document) -> None:
    tables = {
        ("~stopped key", "cause", ">parked", "halted by job", "next start"): [
            (*(one[field] for field in ("key", "cause", "parked", "job")), console.timestamp(one["until"]))
            for one in locks["stopped"]
        ],
        ("~uniqueness key", "strategy", "held by", ">held for", ">parked"): [
            (
                one["key"],
                one["strategy"],
                f"job {one['job']}" if one["job"] else f"batch {one['batch']}",
                console.duration(one["held_seconds"]),
                one["parked"],
            )
            for one in locks["unique"]
        ],
        ("~concurrency key", ">slots", ">limit", ">parked", ">longest wait", "held by jobs"): [
            (
                one["key"],
                one["slots"],
                _limit(one) if one["overridden"] else one["limit"],
                one["parked"],
                console.duration(one["longest_wait_seconds"]),
                ", ".join(map(str, one["jobs"][:HOLDERS_SHOWN])) + (", …" if one["jobs"][HOLDERS_SHOWN:] else ""),
            )
            for one in locks["concurrency"]
        ],
        ("~rate key", "limit", ">parked", ">next start in"): [
            (
                one["key"],
                _limit(one),
                one["parked"],
                console.duration(one["next_start_seconds"]),
            )
            for one in locks["rates"]
        ],
    }
    filled = [(head, rows) for head, rows in tables.items() if rows]
    for index, (head, rows) in enumerate(filled):
        if index:
            terminal.line()
        terminal.table(head, rows)
    if not filled:
        terminal.note("No keys found.")
    if locks["more"]:
        terminal.note(f"At most {MAX_KEYS} keys of each kind are listed. Use --key to look up another.")


def _limit(key: Document) -> str:
    """Return the limit that applies to a key, followed by the declared limit if that is overridden."""
    limit, declared = (_terms(key[f"{part}limit"], key.get(f"{part}per_seconds")) for part in ("", "declared_"))
    return f"{limit} ({f'declared: {declared}' if declared else 'overridden'})" if key["overridden"] else limit


def _terms(to: int | None, per: float | None) -> str:
    return "" if to is None else f"{to:,} per {per:g} s" if per else f"{to:,}"


def _reference(options: Options) -> str:
    """Return a reference to the given key. Unlike a search, a change must also find a key that is shown masked."""
    key = secret_keys.resolve(shared.string(options, "key"))
    return secret_keys.reference(stored(key) if len(key.encode()) > MAX_KEY_BYTES else key, MASK)


def _declare_limit(parser: ArgumentParser) -> None:
    parser.add_argument("kind", choices=("concurrency", "rate"), help="The kind of limit.")
    parser.add_argument("key", metavar="KEY", help="The key, or its `masked:` reference.")
    parser.add_argument("to", metavar="LIMIT", help="A number, `pause` (the same as 0), or `restore`.")
    parser.add_argument("--per", type=float, metavar="SECONDS", help="The period of a rate limit.")
    parser.add_argument("--force", action="store_true", help="Set the limit even if the key is not in use.")


def _set_limit(terminal: Terminal, options: Options) -> None:
    kind, text, per = (
        "rate" if options["kind"] == "rate" else "semaphore",
        _reference(options),
        options["per"],
    )
    words = {"pause": 0, "restore": None}
    to = words[options["to"]] if options["to"] in words else shared.integer(options["to"], "LIMIT", 0, MAX_TO)
    if (per is not None) != (kind == "rate" and bool(to)):
        raise UsageError("--per is required for a rate limit above 0, and is not allowed otherwise.")
    # A misspelt key must fail, or the operator would believe that the real key changed.
    if not (options["force"] or key_names.limited_key(kind, text)):
        raise CommandError(
            f"This {options['kind']} key is not in use. `pgbus locks --json` lists the keys and their references. "
            "Pass --force to change it anyway."
        )
    try:
        key_names.set_limit(kind, text, to, per)
    except ValueError as error:
        raise UsageError(str(error)) from error
    terminal.result({"kind": options["kind"], "limit": to, "per_seconds": per}, _render_limit)


def _render_limit(terminal: Terminal, limit: Document) -> None:
    if limit["limit"]:
        terminal.line(f"The {limit['kind']} limit of the key is now {_terms(limit['limit'], limit['per_seconds'])}.")
    elif limit["limit"] == 0:
        terminal.line("The key is paused. Running jobs will finish.")
    else:
        terminal.line(f"The key has its declared {limit['kind']} limit.")


def resume_key(terminal: Terminal, options: Options) -> None:
    """End the pause of a key, and close its breaker."""
    if not (found := [key for key, _ in key_names.stopped_keys(_reference(options))]):
        raise CommandError("This key is not stopped. `pgbus locks --json` lists the stopped keys and their references.")
    if halted := next((key for key in found if not key.resume), None):
        if len(found) == 1:
            raise CommandError(halted.explain())
        terminal.note(halted.explain())
    with transaction.atomic(using=database()):
        ended = [key.cause for key in found if key.resume and key.resume()]
    terminal.result({"key": found[0].label, "ended": ended}, lambda out, key: out.line(f"Resumed key {key['key']}."))


LIMIT: Final = Subcommand(
    name="limit",
    help="Override, pause or restore the concurrency or rate limit of one key.",
    declare=_declare_limit,
    run=_set_limit,
)
LOCKS: Final = Subcommand(
    name="locks",
    help="List the uniqueness, concurrency and rate keys in use, and the keys that are stopped.",
    declare=_declare,
    run=_run,
)
