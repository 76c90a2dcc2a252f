"""The actions of the stream pages: pause, resume, rewind, redrive and discard."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest
from django.db import connection
from django.test import Client
from django.urls import reverse

from django_pgbus.models import ConsumerGroup, Cursor, EntryException, RangeLease, StreamLog
from django_pgbus.operations.actions import entries as entry_actions
from django_pgbus.operations.actions.groups import GroupAction
from django_pgbus.streams import groups
from tests.admin import consumers  # noqa: F401  (the consumers are declared)
from tests.admin.conftest import Login
from tests.admin.stream_pages import (
    address,
    decision,
    listed,
    nothing_declared,  # noqa: F401  (an autouse fixture)
    shown,
    text,
)
from tests.support import rows
from tests.support.factories import (
    ConsumerGroupFactory,
    DeadEntryFactory,
    FailedEntryFactory,
    RangeLeaseFactory,
)
from tests.support.locks_page import confirm, logged, message_texts, open_confirmation, post_confirmation
from tests.support.stream_rows import (
    a_stream,
    append,
    skip,
)

pytestmark = pytest.mark.django_db


def levels(response: Any) -> list[str]:
    return [message.level_tag for message in response.context["messages"]]


def test_a_group_is_paused_and_resumed(admin_client: Client) -> None:
    stream = a_stream(entries=2)
    ConsumerGroupFactory(stream=stream)
    assert "Pause group totals" in text(admin_client, decision("pause", stream, group="totals"))
    response = confirm(admin_client, decision("pause", stream, group="totals"))
    assert message_texts(response) == ["Group totals was paused."]
    assert response.redirect_chain[-1][0] == address(stream)
    assert ConsumerGroup.objects.get().paused_at is not None
    (row,) = shown(admin_client, stream)["groups"]["rows"]
    assert [str(one["label"]) for one in row["decisions"]] == ["Resume"], "it has claimed nothing yet"
    asked = open_confirmation(admin_client, decision("resume", stream, group="totals"))
    assert "2 entries" in asked.context["stands"]
    assert message_texts(confirm(admin_client, decision("resume", stream, group="totals"))) == [
        "Group totals was resumed."
    ]
    assert ConsumerGroup.objects.get().paused_at is None
    about = ("streamlog", str(stream.pk))
    assert logged() == [(*about, "Group totals was paused."), (*about, "Group totals was resumed.")]
    assert "Group totals was resumed." in text(admin_client, address(stream, "history"))


def test_a_group_that_backs_off_shows_its_reason_and_can_be_resumed(admin_client: Client) -> None:
    stream = a_stream(entries=2)
    ConsumerGroupFactory(
        stream=stream, backoff_since=rows.now(), backoff_until=rows.now() + timedelta(hours=1), backoff_reason="<b>down"
    )
    page = admin_client.get(address(stream))
    (row,) = page.context["groups"]["rows"]
    assert str(row["standing"].state) == "backing off"
    assert (b"&lt;b&gt;down" in page.content, b"<b>down" in page.content) == (True, False)
    assert [str(one["label"]) for one in row["decisions"]] == ["Resume", "Pause"]
    confirm(admin_client, decision("resume", stream, group="totals"))
    assert (ConsumerGroup.objects.get().backoff_since, len(logged())) == (None, 1)


@pytest.mark.parametrize("name", ["pause", "resume"])
def test_a_group_deleted_during_an_action_shows_a_message(
    name: str, admin_client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    stream = a_stream()
    ConsumerGroupFactory(stream=stream)
    change = getattr(groups, name)

    def too_late(*args: Any, **kwargs: Any) -> Any:
        ConsumerGroup.objects.all().delete()
        return change(*args, **kwargs)

    monkeypatch.setattr(groups, name, too_late)
    response = confirm(admin_client, decision(name, stream, group="totals"))
    assert message_texts(response) == [GroupAction.not_found_message]


def test_a_rewind_asks_for_the_position_and_then_shows_the_count(admin_client: Client) -> None:
    stream = a_stream(entries=30)
    skip(stream, 10)
    append(stream, *range(10))
    group = ConsumerGroupFactory(stream=stream, cursor__claimed=50)
    FailedEntryFactory(group=group, position=40), DeadEntryFactory(group=group, position=50)
    RangeLeaseFactory(group=group, low=45, high=50)
    asked = open_confirmation(admin_client, decision("rewind", stream, group="totals"))
    assert not asked.context["hidden"]
    assert open_confirmation(admin_client, decision("rewind", stream, group="totals")).context["claimed"] == "50"
    path = decision("rewind", stream, group="totals", to="position", position=20)
    asked = open_confirmation(admin_client, path)
    assert "Handle 20 entries" in asked.context["title"]
    assert "not undone" in asked.context["warning"]
    assert logged() == []
    response = confirm(admin_client, path)
    assert levels(response) == ["success"]
    assert "position 20: 30 positions" in message_texts(response)[0]
    assert (Cursor.objects.get().claimed, EntryException.objects.count(), RangeLease.objects.count()) == (20, 0, 0)
    ((model, id, change),) = logged()
    assert (model, id) == ("streamlog", str(stream.pk))
    assert change.endswith("was rewound to position 20.")


def an_old_relay() -> StreamLog:
    """Return a stream whose relay has sent 9 entries, of which the first 4 are older than INBOX_RETENTION."""
    stream = a_stream(entries=9)
    with connection.cursor() as cursor:
        cursor.execute(f"UPDATE pgbus_stream_{stream.pk} SET appended_at = now() - interval '31 d' WHERE position <= 4")
    ConsumerGroupFactory(stream=stream, name="relay", cursor__claimed=9, handler=f"shop.streams.{groups.RELAY_HANDLER}")
    return stream


def test_only_force_rewinds_a_relay_past_the_ids_that_receivers_keep() -> None:
    ConsumerGroupFactory(stream=an_old_relay(), cursor__claimed=9)
    assert groups.earliest_safe_rewind(groups.find("ledger", "relay"), 0, 9) == 4
    with pytest.raises(ValueError, match="force"):
        groups.rewind("ledger", "relay", 3)
    assert groups.rewind("ledger", "relay", 4) == 5
    assert groups.rewind("ledger", "relay", 0, force=True) == 4
    assert groups.rewind("ledger", "totals", 0) == 9


def test_the_admin_asks_for_force_before_a_rewind_that_could_double_jobs(admin_client: Client) -> None:
    stream = an_old_relay()
    path = decision("rewind", stream, group="relay", to="beginning")
    assert open_confirmation(admin_client, path).context["needs_force"]
    admin_client.post(path, {"post": "yes", "after": "0"})
    assert (Cursor.objects.get().claimed, logged()) == (9, [])
    confirm(admin_client, f"{path}&force=yes")
    assert (Cursor.objects.get().claimed, len(logged())) == (0, 1)


def test_a_rewind_to_the_beginning_warns_of_dropped_entries(admin_client: Client) -> None:
    stream = a_stream(entries=30)
    with connection.cursor() as cursor:
        cursor.execute(f"DELETE FROM pgbus_stream_{stream.pk} WHERE position <= 12")
    ConsumerGroupFactory(stream=stream, cursor__claimed=30)
    path = decision("rewind", stream, group="totals", to="beginning")
    asked = open_confirmation(admin_client, path)
    assert "Handle 18 entries" in asked.context["title"]
    assert "before position 13" in asked.context["stands"]
    confirm(admin_client, path)
    assert Cursor.objects.get().claimed == 0


def test_a_rewind_beyond_the_count_limit_shows_an_estimate(admin_client: Client) -> None:
    stream = a_stream(entries=1)
    with connection.cursor() as cursor:
        cursor.execute(f"INSERT INTO pgbus_stream_{stream.pk} (payload) SELECT '1' FROM generate_series(1, 12344)")
    ConsumerGroupFactory(stream=stream, cursor__claimed=12_345)
    path = decision("rewind", stream, group="totals", to="beginning")
    assert "Handle about 12,300 entries" in open_confirmation(admin_client, path).context["title"]
    path = decision("rewind", stream, group="totals", to="position", position=2345)
    assert "Handle 10,000 entries" in open_confirmation(admin_client, path).context["title"]


@pytest.mark.parametrize("position", ["", "-1", "7", "8", "1.5", "x", "\N{FULLWIDTH DIGIT ONE}", "1" * 40])
def test_an_invalid_position_is_refused(position: str, admin_client: Client) -> None:
    stream = a_stream(entries=9)
    ConsumerGroupFactory(stream=stream, cursor__claimed=7)
    path = decision("rewind", stream, group="totals", to="position", position=position)
    assert "from 0 to 6" in open_confirmation(admin_client, path).context["error"]
    for data in ({"post": "yes"}, {"post": "yes", "after": "3"}, {"post": "yes", "after": "x"}):
        admin_client.post(path, data)
    assert Cursor.objects.get().claimed == 7
    assert logged() == []


@pytest.mark.parametrize(("claimed", "afterwards"), [(40, 10), (90, 90)], ids=["a few more", "far more"])
def test_a_rewind_repeats_about_as_many_entries_as_were_confirmed(claimed, afterwards, admin_client: Client) -> None:
    stream = a_stream(entries=90)
    ConsumerGroupFactory(stream=stream, cursor__claimed=35)
    path = decision("rewind", stream, group="totals", to="position", position=10)
    asked = open_confirmation(admin_client, path)
    Cursor.objects.update(claimed=claimed)
    post_confirmation(admin_client, path, asked)
    assert Cursor.objects.get().claimed == afterwards


def test_a_typed_position_counts_although_its_option_is_not_selected(admin_client: Client) -> None:
    stream = a_stream(entries=9)
    ConsumerGroupFactory(stream=stream, cursor__claimed=7)
    confirm(admin_client, decision("rewind", stream, group="totals", to="time", position=5, time=""))
    assert Cursor.objects.get().claimed == 5


@pytest.mark.parametrize(("to", "time"), [("beginning", ""), ("time", "1h"), ("position", "1h")])
def test_a_rewind_to_two_places_is_refused(to: str, time: str, admin_client: Client) -> None:
    stream = a_stream(entries=9)
    ConsumerGroupFactory(stream=stream, cursor__claimed=7)
    path = decision("rewind", stream, group="totals", to=to, position=5, time=time)
    assert "only one" in open_confirmation(admin_client, path).context["error"]


@pytest.mark.parametrize(("keyed", "minutes", "warns"), [(True, 6, True), (True, 4, False), (False, 6, False)])
def test_a_key_that_stays_blocked_needs_attention(keyed: bool, minutes: int, warns: bool, admin_client: Client) -> None:
    group = ConsumerGroupFactory(stream=a_stream(entries=3), cursor__claimed=3, keyed=keyed)
    FailedEntryFactory(group=group, position=1, key="a" if keyed else None)
    EntryException.objects.update(created_at=rows.now() - timedelta(minutes=minutes))
    (row,) = listed(admin_client)["rows"]
    assert ["blocked its key" in warning["text"] for warning in row["warnings"]] == [True] * warns


def test_the_page_of_a_resolved_entry_says_so(admin_client: Client) -> None:
    group = ConsumerGroupFactory(stream=a_stream(entries=3), cursor__claimed=3)
    path = reverse(
        "admin:pgbus_streamlog_entry", args=[group.stream_id, FailedEntryFactory(group=group, position=1).pk]
    )
    EntryException.objects.all().delete()
    response = admin_client.get(path, follow=True)
    assert response.redirect_chain == [(address(group.stream), 302)]
    assert "resolved" in message_texts(response)[0]


def test_a_rewind_overtaken_by_another_changes_nothing(admin_client: Client) -> None:
    stream = a_stream(entries=9)
    ConsumerGroupFactory(stream=stream, cursor__claimed=7)
    path = decision("rewind", stream, group="totals", to="position", position=5)
    groups.rewind("ledger", "totals", 2)
    response = admin_client.post(path, {"post": "yes", "after": "5"}, follow=True)
    assert levels(response) == ["warning"]
    assert Cursor.objects.get().claimed == 2


def test_a_group_that_has_claimed_nothing_cannot_be_rewound(admin_client: Client) -> None:
    stream = a_stream(entries=9)
    ConsumerGroupFactory(stream=stream)
    assert "cannot be rewound" in text(admin_client, decision("rewind", stream, group="totals"))
    assert "cannot be rewound" in text(admin_client, decision("rewind", stream, group="totals", to="beginning"))


def test_an_action_allows_or_forbids_dropping_unhandled_entries(admin_client: Client) -> None:
    stream = a_stream(entries=9, retention=timedelta(days=1))
    ConsumerGroupFactory(stream=stream, cursor__claimed=7)
    asked = open_confirmation(admin_client, decision("override", stream))
    assert "totals (2 entries)" in asked.context["stands"]
    response = confirm(admin_client, decision("override", stream))
    assert levels(response) == ["success"]
    assert StreamLog.objects.get().drops_unhandled
    response = admin_client.post(decision("override", stream), {"post": "yes", "drops": "yes"}, follow=True)
    assert len(logged()) == 1, "nothing was changed"
    assert message_texts(confirm(admin_client, decision("override", stream))) == [
        "Retention now keeps unhandled entries."
    ]
    assert not StreamLog.objects.get().drops_unhandled
    assert len(logged()) == 2


def test_chosen_entries_are_redriven(admin_client: Client) -> None:
    stream = a_stream(entries=9)
    group = ConsumerGroupFactory(stream=stream, cursor__claimed=9)
    dead, other, failed = (
        DeadEntryFactory(group=group, position=3),
        DeadEntryFactory(group=group, position=4),
        FailedEntryFactory(group=group, position=5, status="running"),
    )
    path = f"{reverse('admin:pgbus_streamlog_redrive')}?stream={stream.pk}&entry={dead.pk}&entry={failed.pk}&entry=x"
    asked = open_confirmation(admin_client, path)
    assert asked.context["title"] == "Retry 1 dead letter?", "a running entry cannot be retried"
    assert [str(row) for row in asked.context["rows"]] == ["entry 3 of group totals"]
    response = confirm(admin_client, path)
    assert message_texts(response) == ["1 dead letter will be retried."]
    dead.refresh_from_db(), other.refresh_from_db()
    assert (dead.status, dead.attempts, other.status) == ("ready", 0, "dead")
    ((model, id, change),) = logged()
    assert (model, id) == ("streamlog", str(stream.pk))
    assert change.startswith("Retried 1 ")
    assert change.endswith("totals: 3.")
    assert "no failed entries were selected" in " ".join(
        message_texts(admin_client.get(decision("redrive", stream), follow=True))
    )


def test_chosen_entries_are_discarded_but_not_one_that_runs(admin_client: Client) -> None:
    stream = a_stream(entries=9)
    group = ConsumerGroupFactory(stream=stream, cursor__claimed=9)
    gone = [DeadEntryFactory(group=group, position=3), FailedEntryFactory(group=group, position=4)]
    running = FailedEntryFactory(group=group, position=5, status="running", until=rows.now() + timedelta(seconds=30))
    path = f"{reverse('admin:pgbus_streamlog_discard')}?stream={stream.pk}"
    path += "".join(f"&entry={failed.pk}" for failed in (*gone, running))
    assert open_confirmation(admin_client, path).context["title"] == "Discard 2 failed entries?"
    assert message_texts(confirm(admin_client, path)) == ["2 failed entries were discarded."]
    assert list(EntryException.objects.values_list("pk", flat=True)) == [running.pk]
    ((model, id, change),) = logged()
    assert (model, id) == ("streamlog", str(stream.pk))
    assert change.startswith("Discarded 2 ")
    assert change.endswith("totals: 3, 4.")


@pytest.mark.parametrize(("name", "left"), [("redrive_dead", 5), ("discard_dead", 1)])
def test_an_action_on_all_dead_letters_of_a_group_runs_in_batches(
    name: str, left: int, admin_client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(entry_actions, "JOBS_PER_TRANSACTION", 2)
    stream = a_stream(entries=9)
    group, other = (
        ConsumerGroupFactory(stream=stream, cursor__claimed=9),
        ConsumerGroupFactory(stream=stream, name="audit", cursor__claimed=9),
    )
    for nth in range(1, 4):
        DeadEntryFactory(group=group, position=nth)
    spared = DeadEntryFactory(group=other, position=1)
    path = decision(name, stream, group="totals")
    asked = open_confirmation(admin_client, path)
    later = DeadEntryFactory(
        group=group, position=8, failed_at=rows.now() + timedelta(minutes=1)
    )  # it died after the person looked
    response = admin_client.post(path, {**dict(asked.context["hidden"]), "post": "yes"}, follow=True)
    assert message_texts(response)[0].startswith("3 ")
    assert set(EntryException.objects.filter(status="dead").values_list("pk", flat=True)) == {spared.pk, later.pk}
    assert EntryException.objects.count() == left if name == "redrive_dead" else 2
    assert [line[2].split(" ")[1] for line in logged()] == ["2", "1"]
    assert (
        open_confirmation(admin_client, decision(name, stream, group="audit"))
        .context["title"]
        .endswith("of group audit?")
    )


def test_the_page_offers_only_the_actions_that_the_user_may_take(login: Login) -> None:
    stream = a_stream(entries=9, retention=timedelta(days=1))
    group = ConsumerGroupFactory(stream=stream, cursor__claimed=9)
    dead = DeadEntryFactory(group=group, position=3)
    pages = [address(stream), reverse("admin:pgbus_streamlog_entry", args=[stream.pk, dead.pk])]
    names = {
        "pause_group": {"pause"},
        "rewind_group": {"rewind"},
        "redrive_entry": {"redrive", "redrive_dead"},
        "discard_entry": {"discard", "discard_dead"},
        "override_retention": {"override"},
    }
    every = set().union(*names.values())
    for codenames, allowed in [((), set()), *(((codename,), found) for codename, found in names.items())]:
        client = login("view_streamlog", *codenames, username=f"member-{len(allowed)}-{codenames}")
        said = "".join(client.get(page).content.decode() for page in pages)
        assert {name for name in every if f"/streamlog/{name}/" in said} == allowed
        assert ('type="checkbox"' in said) == bool(allowed & {"redrive", "discard"})
