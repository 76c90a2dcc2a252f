"""The check of `pgbus_doctor` for PostgreSQL settings that can lose committed jobs or cancel pgbus statements."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from django_pgbus.operations.doctor import server_sql
from django_pgbus.runtime.plugins.findings import Finding, Findings, Grade


@dataclass(frozen=True, slots=True, kw_only=True)
class Rule:
    """A rule for one PostgreSQL setting, and the finding for a value that breaks it."""

    name: str
    is_wrong: Callable[[str], bool]  # gets the value that a new session has, with times in milliseconds
    grade: Grade
    text: str  # follows the setting's name, and may contain {value}
    remedy: str  # may contain {name}


def _equals(wrong_value: str) -> Callable[[str], bool]:
    return lambda value: value == wrong_value


def _is_shorter_than(*, seconds: float) -> Callable[[str], bool]:
    return lambda milliseconds: 0 < float(milliseconds) < seconds * 1000  # A value of 0 turns a timeout off.


SERVER_REMEDY: Final = "Turn it on in postgresql.conf."
ROLE_REMEDY: Final = "Change it with ALTER ROLE ... SET {name}, or in the OPTIONS of the database alias."

RULES: Final = (
    Rule(
        name="fsync",
        is_wrong=_equals("off"),
        grade=Grade.FAIL,
        text="is off: a crash of the host can destroy the database, and every job in it",
        remedy=SERVER_REMEDY,
    ),
    Rule(
        name="full_page_writes",
        is_wrong=_equals("off"),
        grade=Grade.WARN,
        text="is off: a crash of the host can leave partly written pages, which makes jobs unreadable",
        remedy=SERVER_REMEDY,
    ),
    Rule(
        name="synchronous_commit",
        is_wrong=_equals("off"),
        grade=Grade.WARN,
        text=(
            "is off: a server crash loses the latest commits, so new jobs can be lost and finished jobs can run again"
        ),
        remedy=f"{ROLE_REMEDY} Use SET LOCAL to turn it off only in transactions that can tolerate the loss.",
    ),
    Rule(
        name="track_counts",
        is_wrong=_equals("off"),
        grade=Grade.FAIL,
        text="is off: autovacuum cannot detect which tables need vacuuming",
        remedy=SERVER_REMEDY,
    ),
    Rule(
        name="track_activities",
        is_wrong=_equals("off"),
        grade=Grade.WARN,
        text="is off: you cannot see which transaction blocks vacuum or a consumer group",
        remedy=SERVER_REMEDY,
    ),
    Rule(
        name="default_transaction_read_only",
        is_wrong=_equals("on"),
        grade=Grade.FAIL,
        text="is on: jobs cannot be enqueued or claimed",
        remedy=ROLE_REMEDY,
    ),
    Rule(
        name="server_encoding",
        is_wrong=lambda value: value != "UTF8",
        grade=Grade.WARN,
        text="is {value}: arguments, topics and error messages with characters outside this encoding are rejected",
        remedy="Move to a database that was created with ENCODING 'UTF8'.",
    ),
    Rule(
        name="statement_timeout",
        is_wrong=_is_shorter_than(seconds=5),
        grade=Grade.WARN,
        text="is {value} ms: bulk enqueues, maintenance queries and admin pages may take longer and be cancelled",
        remedy=ROLE_REMEDY,
    ),
    Rule(
        name="lock_timeout",
        is_wrong=_is_shorter_than(seconds=1),
        grade=Grade.WARN,
        text=(
            "is {value} ms: waiting for a uniqueness key or a concurrency slot can time out and fail the caller's "
            "transaction"
        ),
        remedy=ROLE_REMEDY,
    ),
    Rule(
        name="idle_in_transaction_session_timeout",
        is_wrong=_is_shorter_than(seconds=10),
        grade=Grade.WARN,
        text="is {value} ms: a transactional task that runs no query for that long loses its connection",
        remedy=ROLE_REMEDY,
    ),
    Rule(
        name="transaction_timeout",
        is_wrong=_is_shorter_than(seconds=60),
        grade=Grade.WARN,
        text="is {value} ms: transactional tasks and maintenance transactions that take longer are terminated",
        remedy=ROLE_REMEDY,
    ),
    Rule(
        name="jit_above_cost",
        is_wrong=lambda value: 0 <= float(value) < 10_000,  # A value of -1 turns JIT off.
        grade=Grade.WARN,
        text="is {value}: PostgreSQL compiles even fast statements, which takes longer than running them",
        remedy=(
            "Restore the default of 100000, or set jit = off. Workers already turn JIT off for their own connections."
        ),
    ),
)


def check() -> Findings:
    """Check the settings that a new session of this role gets, and not those of the doctor's own session."""
    names = [rule.name for rule in RULES]
    values = {row.name: row.value for row in server_sql.SETTINGS.rows(names=[*names, "jit"])}
    if values.get("jit") == "off":  # The threshold then has no effect.
        values.pop("jit_above_cost", None)

    # An older server lacks some settings, such as transaction_timeout.
    broken_rules = [rule for rule in RULES if rule.name in values and rule.is_wrong(values[rule.name])]
    for rule in broken_rules:
        text = f"{rule.name} {rule.text.format(value=values[rule.name])}"
        yield Finding(rule.grade, "settings", text, rule.remedy.format(name=rule.name), where=rule.name)

    if not broken_rules:
        text = "commits are durable and no timeout is too short"
        if values.get("idle_in_transaction_session_timeout") == "0":
            text += "; idle transactions are never terminated (idle_in_transaction_session_timeout is 0)"
        yield Finding(Grade.OK, "settings", text)
