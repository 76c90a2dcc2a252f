"""`pgbus locks`: the uniqueness, concurrency and rate keys that are in use."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Final

from django_pgbus.management.cli import console
from django_pgbus.management.cli import options as shared
from django_pgbus.management.cli.base import Document, Options, Subcommand
from django_pgbus.management.cli.console import Terminal
from django_pgbus.reporting import keys as key_names
from django_pgbus.reporting.keys import MAX_KEYS

HOLDERS_SHOWN: Final = 5


def _declare(parser: ArgumentParser) -> None:
    parser.add_argument("--key", help="Only this key. A key with a sensitive argument needs its `masked:` reference.")


def _run(terminal: Terminal, options: Options) -> None:
    search = shared.string(options, "key")
    found: dict[str, list[Document]] = {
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
                "limit": one.capacity,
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
                "limit": one.rate.to if one.rate else None,
                "per_seconds": one.rate.seconds if one.rate else None,
                "next_start_seconds": max(0.0, one.next_in),
                "parked": one.waiting,
            }
            for one in key_names.rate_keys(search)
        ],
    }
    terminal.result({**found, "more": any(len(rows) >= MAX_KEYS for rows in found.values())}, _render)


def _render(terminal: Terminal, locks: Document) -> None:
    tables = {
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
                *(one[field] for field in ("key", "slots", "limit", "parked")),
                console.duration(one["longest_wait_seconds"]),
                ", ".join(map(str, one["jobs"][:HOLDERS_SHOWN])) + (", …" if one["jobs"][HOLDERS_SHOWN:] else ""),
            )
            for one in locks["concurrency"]
        ],
        ("~rate key", "limit", ">parked", ">next start in"): [
            (
                one["key"],
                one["limit"] and f"{one['limit']:,} per {one['per_seconds']:g} s",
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


LOCKS: Final = Subcommand(
    name="locks",
    help="List the uniqueness, concurrency and rate keys in use, with the jobs that hold them.",
    declare=_declare,
    run=_run,
)
