"""The check of `pgbus_doctor` for PostgreSQL settings that can lose committed jobs or cancel pgbus statements."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from django_pgbus.diagnostics.doctor import catalog_sql as sql
from django_pgbus.diagnostics.doctor.findings import Finding, Findings, Grade


@dataclass(frozen=True, slots=True, kw_only=True)
class Rule:
    """A rule for one PostgreSQL setting. `wrong` tests the setting's value in a new session (times are in ms)."""

    name: str
    wrong: Callable[[str], bool]
    grade: Grade
    text: str
    remedy: str


def _is(value: str) -> Callable[[str], bool]:
    return lambda found: found == value


def _below(limit: float) -> Callable[[str], bool]:
    """Return a test for a timeout that is enabled (not 0) and shorter than `limit` seconds."""
    return lambda found: 0 < float(found) < limit * 1000


SERVER_REMEDY: Final = "Turn it on in postgresql.conf."
ROLE_REMEDY: Final = "Change it with ALTER ROLE ... SET {name}, or in the OPTIONS of the database alias."

RULES: Final = (
    Rule(
        name="fsync",
        wrong=_is("off"),
        grade=Grade.FAIL,
        text="is off: a crash of the host can destroy the database, and every job in it",
        remedy=SERVER_REMEDY,
    ),
    Rule(
        name="full_page_writes",
        wrong=_is("off"),
        grade=Grade.WARN,
        text="is off: a crash of the host can leave partly written pages, which makes jobs unreadable",
        remedy=SERVER_REMEDY,
    ),
    Rule(
        name="synchronous_commit",
        wrong=_is("off"),
        grade=Grade.WARN,
        text=(
            "is off: a server crash loses the latest commits, so new jobs can be lost and finished jobs can run again"
        ),
        remedy=f"{ROLE_REMEDY} Use SET LOCAL to turn it off only in transactions that can tolerate the loss.",
    ),
    Rule(
        name="track_counts",
        wrong=_is("off"),
        grade=Grade.FAIL,
        text="is off: autovacuum cannot detect which tables need vacuuming",
        remedy=SERVER_REMEDY,
    ),
    Rule(
        name="track_activities",
        wrong=_is("off"),
        grade=Grade.WARN,
        text="is off: you cannot see which transaction blocks vacuum or a consumer group",
        remedy=SERVER_REMEDY,
    ),
    Rule(
        name="default_transaction_read_only",
        wrong=_is("on"),
        grade=Grade.FAIL,
        text="is on: jobs cannot be enqueued or claimed",
        remedy=ROLE_REMEDY,
    ),
    Rule(
        name="server_encoding",
        wrong=lambda found: found != "UTF8",
        grade=Grade.WARN,
        text="is {value}: arguments, topics and error messages with characters outside this encoding are rejected",
        remedy="Move to a database that was created with ENCODING 'UTF8'.",
    ),
    Rule(
        name="statement_timeout",
        wrong=_below(5),
        grade=Grade.WARN,
        text="is {value} ms: bulk enqueues, maintenance queries and admin pages may take longer and be cancelled",
        remedy=ROLE_REMEDY,
    ),
    Rule(
        name="lock_timeout",
        wrong=_below(1),
        grade=Grade.WARN,
        text=(
            "is {value} ms: waiting for a uniqueness key or a concurrency slot can time out and fail the caller's "
            "transaction"
        ),
        remedy=ROLE_REMEDY,
    ),
    Rule(
        name="idle_in_transaction_session_timeout",
        wrong=_below(10),
        grade=Grade.WARN,
        text="is {value} ms: a transactional task that runs no query for that long loses its connection",
        remedy=ROLE_REMEDY,
    ),
    Rule(
        name="transaction_timeout",
        wrong=_below(60),
        grade=Grade.WARN,
        text="is {value} ms: transactional tasks and maintenance transactions that take longer are terminated",
        remedy=ROLE_REMEDY,
    ),
    Rule(
        name="jit_above_cost",
        wrong=lambda found: 0 <= float(found) < 10_000,
        grade=Grade.WARN,
        text="is {value}: PostgreSQL compiles even fast statements, which takes longer than running them",
        remedy=(
            "Restore the default of 100000, or set jit = off. Workers already turn JIT off for their own connections."
        ),
    ),
)


def check() -> Findings:
    """Check the PostgreSQL settings against `RULES`."""
    values = {row.name: row.value for row in sql.SETTINGS.rows(names=[*(rule.name for rule in RULES), "jit"])}
    if values.get("jit") == "off":
        values.pop("jit_above_cost", None)
    wrong = [rule for rule in RULES if rule.name in values and rule.wrong(values[rule.name])]
    for rule in wrong:
        yield Finding(
            rule.grade,
            "settings",
            f"{rule.name} {rule.text.format(value=values[rule.name])}",
            rule.remedy.format(name=rule.name),
            rule.name,
        )
    if not wrong:
        unlimited = values.get("idle_in_transaction_session_timeout") == "0"
        yield Finding(
            Grade.OK,
            "settings",
            "commits are durable and no timeout is too short"
            + (
                "; idle transactions are never terminated (idle_in_transaction_session_timeout is 0)"
                if unlimited
                else ""
            ),
        )
