"""The doctor's checks of streams, and `--repair-cursor`."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from datetime import timedelta
from io import StringIO

import pytest
from django.core.management import CommandError, call_command
from django.utils import timezone

from django_pgbus import Stream, consume
from django_pgbus.models import Cursor, RangeLease, Worker
from django_pgbus.runtime.plugins.findings import Grade
from django_pgbus.streams import groups, stalls, stats
from tests.operations.doctor.support import findings
from tests.support.factories import EntryExceptionFactory, IdleWorkerFactory
from tests.support.ranges import Claimer, a_group, a_stream, empty_registries, nothing
from tests.support.sessions import execute

Look = Callable[..., list[tuple[str, str]]]


@pytest.fixture
def look(transactional_db: None) -> Iterator[Look]:
    """Return what is found, but for what other tests have left in the database."""

    def found(follows: str = "ledger/totals") -> list[tuple[str, str]]:
        Worker.objects.all().delete()
        if follows:
            IdleWorkerFactory(version="0", queues="", capacity=0, streams=follows)
        return [(one.grade, f"{one.text} | {one.remedy}") for one in findings("streams")]

    with empty_registries():
        yield found


def only(found: list[tuple[str, str]], text: str) -> tuple[str, str]:
    (one,) = [(grade, said) for grade, said in found if text in said]
    return one


def log(stream: Stream) -> str:
    return f"pgbus_stream_{stream.id()}"


def claim(group: str = "totals", limit: int = 100) -> Claimer:
    claimer = Claimer(group=group, limit=limit)
    claimer.probe()
    claimer.claim()
    return claimer


def test_healthy_streams_are_one_line(look: Look) -> None:
    a_stream(entries=3)
    a_group()
    grade, said = only(look(), "stream(s), ")
    assert grade == Grade.OK
    assert "1 group(s), the slowest 3 entries behind" in said


@pytest.mark.parametrize("follows", ["", "ledger/total", "other/totals, ledger/mail"])
def test_a_group_without_a_worker_is_named(look: Look, follows: str) -> None:
    a_stream(entries=3)
    a_group()
    grade, said = only(look(follows), "ledger/totals")
    assert grade == Grade.FAIL
    assert "is 3 entries behind, and no running worker consumes it" in said
    assert "runworker --streams ledger/totals" in said
    assert only(look("ledger/mail, ledger/totals"), "stream(s), ")[0] == Grade.OK


@pytest.mark.parametrize(
    ("published", "grades"),
    [
        ("ALL TABLES", [Grade.WARN]),
        ("TABLES IN SCHEMA CURRENT_SCHEMA", [Grade.WARN]),
        ("TABLE {log}", [Grade.WARN]),
        ("ALL TABLES WITH (publish_via_partition_root)", [Grade.OK]),
        ("TABLE {log}_p0, pgbus_streams", []),
    ],
)
def test_a_publication_of_future_partitions_is_named(look: Look, published: str, grades: list[Grade]) -> None:
    execute(f"CREATE PUBLICATION warehouse FOR {published.format(log=log(a_stream()))}")
    try:
        assert [grade for grade, said in look() if "warehouse" in said] == grades
    finally:
        execute("DROP PUBLICATION warehouse")


def test_a_project_without_streams_passes(look: Look) -> None:
    assert [grade for grade, _ in look()] == [Grade.OK]


def test_a_stream_that_was_not_created_is_named(look: Look) -> None:
    Stream("forgotten")
    grade, said = only(look(), "forgotten")
    assert grade == Grade.FAIL
    assert "is declared in code but does not exist in the database" in said
    assert "Run `manage.py migrate`" in said


def test_a_log_with_an_unsafe_definition_is_named(look: Look) -> None:
    ledger = a_stream()
    execute(f"ALTER SEQUENCE {log(ledger)}_position CACHE 10")
    grade, said = only(look(), "CACHE 10")
    assert grade == Grade.FAIL
    assert "handle no entries" in said


def test_partitions_that_are_missing_are_named(look: Look) -> None:
    ledger = a_stream(partition_size=10)
    execute(f"DROP TABLE {log(ledger)}_p1, {log(ledger)}_p2")
    grade, said = only(look(), "lacks")
    assert grade == Grade.WARN
    assert f"{log(ledger)} lacks 2 of its next partitions, the first from 10" in said


def test_a_halted_group_is_named_with_the_remedy(look: Look) -> None:
    a_stream(entries=3)
    a_group()
    Cursor.objects.update(epoch="another/1")
    grade, said = only(look(), "is halted")
    assert grade == Grade.FAIL
    assert "ledger/totals is halted: the cursor" in said
    assert "--repair-cursor ledger/totals" in said


def test_a_group_that_no_code_declares_is_named(look: Look) -> None:
    a_stream()
    with empty_registries():
        a_group(group="gone")
    grade, said = only(look(), "ledger/gone")
    assert grade == Grade.WARN
    assert "this code does not declare it" in said
    assert "ConsumerGroup.objects.get(stream__name='ledger', name='gone').delete()" in said


def test_a_group_that_no_worker_has_ever_consumed_is_named(look: Look) -> None:
    a_stream()
    consume("ledger", group="mail")(nothing)
    grade, said = only(look(), "ledger/mail")
    assert grade == Grade.WARN
    assert "ledger/mail is declared, but no worker has ever run it" in said
    assert "manage.py runworker --streams ledger/mail" in said
    assert not [said for _, said in look("ledger/mail") if "ledger/mail" in said], "a worker is about to write it"
    a_group(group="mail")
    assert not [said for _, said in look() if "ever run it" in said]


def test_a_consumed_but_undeclared_stream_is_named(look: Look) -> None:
    a_group(stream="legder", group="typo")
    grade, said = only(look(), "legder is read")
    assert grade == Grade.WARN
    assert 'legder is read by legder/typo, but this code has no Stream("legder")' in said
    Stream("legder")
    assert not [said for _, said in look() if "is read by" in said]


def test_of_many_groups_only_the_first_are_checked_with_a_notice(look: Look, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("django_pgbus.streams.stats.stream_states.OVERVIEW_GROUPS_PER_STREAM", 1)
    a_stream()
    for name in ("mail", "totals"):
        a_group(group=name)
    assert "ledger has more than 1 groups; the others were not checked" in only(look(), "more than")[1]


def test_a_paused_group_is_named(look: Look) -> None:
    a_stream(entries=2)
    a_group()
    groups.pause("ledger", "totals")
    a_group(group="mail")
    groups.pause("ledger", "mail")
    found = look()
    for name in ("ledger/totals", "ledger/mail"):
        assert only(found, f"resume --stream {name}")[0] == Grade.WARN
    assert "entries: 2" in only(found, "resume --stream ledger/totals")[1]


class TestStalled:
    """The finding for a stalled group says what the group waits for."""

    @pytest.fixture(autouse=True)
    def at_once(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr(stats.group_states, "STALLED_AFTER", timedelta(0))
        monkeypatch.setattr(stats.group_alarms, "STALLED_AFTER", timedelta(0))
        monkeypatch.setattr(stalls, "_is_too_long", lambda duration, group: duration is not None)

    def test_a_group_that_has_claimed_nothing_is_explained(self, look: Look) -> None:
        a_stream(entries=2)
        a_group()
        grade, said = only(look(), "ledger/totals")
        assert grade == Grade.WARN
        assert "is 2 entries behind, the oldest entry has waited " in said
        assert "stalled" in said

    def test_a_running_range_and_one_with_an_unresponsive_worker_are_explained(self, look: Look) -> None:
        a_stream(entries=2)
        a_group()
        worker = claim().worker
        said = only(look(), "ledger/totals")[1]
        assert "handling the entries after 0 up to 2" in said
        assert worker.hex[:8] in said
        RangeLease.objects.update(until=timezone.now() - timedelta(seconds=1))
        assert "after 0 up to 2 expired" in only(look(), "ledger/totals")[1]

    def test_a_range_that_was_handed_back_is_explained(self, look: Look) -> None:
        a_stream(entries=2)
        a_group()
        claim()
        RangeLease.objects.update(until=timezone.now() - timedelta(seconds=1), reclaims=-1)
        assert "handed back" in only(look(), "ledger/totals")[1]

    @pytest.mark.parametrize(("hours", "expected"), [(1, "snoozed until"), (-1, "waiting for its turn")])
    def test_a_snoozed_entry_is_not_reported_as_failed(self, look: Look, hours: int, expected: str) -> None:
        a_stream(entries=2)
        a_group()
        claim()
        due_at = timezone.now() + timedelta(hours=hours)
        EntryExceptionFactory(group_id=groups.find("ledger", "totals").id, position=1, due_at=due_at)
        RangeLease.objects.all().delete()
        assert expected in only(look(), "ledger/totals")[1]

    def test_a_failed_entry_is_explained(self, look: Look) -> None:
        a_stream(entries=2)
        a_group()
        claim()
        EntryExceptionFactory(group_id=groups.find("ledger", "totals").id, position=1, attempts=2)
        RangeLease.objects.all().delete()
        assert "Entry 1 failed" in only(look(), "ledger/totals")[1]

    def test_a_prepared_transaction_that_blocks_a_position_is_named(self, look: Look) -> None:
        if execute("SHOW max_prepared_transactions") == [("0",)]:
            pytest.skip("The server has max_prepared_transactions = 0.")
        ledger = a_stream()
        a_group()
        for text in ("BEGIN", f"INSERT INTO {log(ledger)} (payload) VALUES ('1')", "PREPARE TRANSACTION 'left behind'"):
            execute(text)
        try:
            ledger.append(2)
            said = only(look(), "ledger/totals")[1]
            assert "position 1 is not committed" in said
            assert "prepared transaction left behind in database" in said
            assert "ROLLBACK PREPARED" in said
        finally:
            execute("ROLLBACK PREPARED 'left behind'")


def test_a_group_that_prevents_retention_is_named(look: Look) -> None:
    ledger = a_stream(entries=2, retention=60)
    a_group()
    execute(f"UPDATE {log(ledger)} SET appended_at = appended_at - interval '1 hour'")
    found = look()
    grade, said = only(found, "retention because")
    assert grade == Grade.WARN
    assert "ledger keeps entries that are past its retention because totals has not handled them" in said


# --- repairing ----------------------------------------------------------------------------------------


def repair(*arguments: str) -> str:
    out = StringIO()
    call_command("pgbus_doctor", "--repair-cursor", *arguments, stdout=out)
    return out.getvalue()


@pytest.fixture
def refusing(transactional_db: None) -> Iterator[Claimer]:
    """A group that has claimed 2 of 3 entries, and belongs to another log now."""
    with empty_registries():
        a_stream(entries=3)
        a_group()
        claimer = claim(limit=2)
        Cursor.objects.update(epoch="another/1", pending_head=99, settled_head=99)
        execute("UPDATE pgbus_stream_cursors SET pending_xid = '1'")
        yield claimer


def test_a_repaired_cursor_adopts_the_log_and_keeps_its_position(refusing: Claimer) -> None:
    RangeLease.objects.all().delete()
    said = repair("ledger/totals")
    assert said.startswith(
        "Repaired the cursor of ledger/totals. The group continues after position 2. Entries up to 0"
    )
    row = Cursor.objects.get()
    assert (row.claimed, row.committed, row.pending_head, row.pending_xid) == (2, 0, 0, None)
    assert row.settled_head <= 2
    assert Claimer().poll() == [3]


def test_a_repair_is_refused_while_a_worker_holds_a_range(refusing: Claimer) -> None:
    with pytest.raises(CommandError, match=rf"{refusing.worker} .*lease .*ledger/totals"):
        repair("ledger/totals")
    assert Cursor.objects.get().epoch == "another/1"
    assert "Repaired the cursor" in repair("ledger/totals", "--force")


@pytest.mark.parametrize("state", ["running", "draining"])
def test_a_repair_is_refused_while_a_worker_consumes_the_group(refusing: Claimer, state: str) -> None:
    RangeLease.objects.all().delete()
    worker = IdleWorkerFactory(version="0", queues="", capacity=0, streams="ledger/mail, ledger/totals", state=state)
    with pytest.raises(CommandError, match=r"ledger/totals .*consumed by w\."):
        repair("ledger/totals")
    Worker.objects.filter(pk=worker.pk).update(beat_at=timezone.now() - timedelta(minutes=1))
    assert "Repaired the cursor" in repair("ledger/totals")


def test_an_expired_range_does_not_prevent_a_repair(refusing: Claimer) -> None:
    RangeLease.objects.update(until=timezone.now() - timedelta(seconds=1))
    assert "Repaired the cursor" in repair("ledger/totals")


def test_a_repair_leaves_a_working_group_unchanged(refusing: Claimer) -> None:
    repair("ledger/totals", "--force")
    execute("UPDATE pgbus_stream_cursors SET pending_xid = '7'")
    assert "is not halted: there is nothing to repair" in repair("ledger/totals")
    assert Cursor.objects.get().pending_xid == 7


def test_a_repair_reports_what_it_cannot_fix(refusing: Claimer) -> None:
    execute(f"TRUNCATE {log(Stream('ledger'))} RESTART IDENTITY")
    said = repair("ledger/totals", "--force")
    assert (
        "still halted: the group has claimed up to position 2, but the stream ends at position 0. "
        "Rewind the group to 0" in said
    )


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        (["--repair-cursor", "ledger"], "Invalid consumer group 'ledger': expected STREAM/GROUP"),
        (["--repair-cursor", "ledger/nobody"], "no stream 'ledger'|no group 'nobody'"),
        (["--force"], "--force can only be used with --repair-cursor"),
    ],
)
def test_invalid_repair_arguments_are_refused(transactional_db: None, arguments: list[str], reason: str) -> None:
    with pytest.raises(CommandError, match=reason):
        call_command("pgbus_doctor", *arguments, stdout=StringIO())


def test_a_group_without_a_cursor_cannot_be_repaired(refusing: Claimer) -> None:
    Cursor.objects.all().delete()
    with pytest.raises(CommandError, match="has no cursor"):
        repair("ledger/totals")
