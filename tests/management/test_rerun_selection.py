"""Run many finished jobs again, on the command line and in the admin."""

from __future__ import annotations

import html
import re
import signal
import threading
from collections import defaultdict
from datetime import timedelta
from uuid import uuid4

import pytest
from django.contrib.admin.models import LogEntry
from django.contrib.auth.models import Permission, User
from django.core.management import call_command
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from django_pgbus import ensures_uniqueness, subscribe, task
from django_pgbus.admin.jobs import selection
from django_pgbus.management.cli import changes
from django_pgbus.models import Archived, DeadLetter, Message
from django_pgbus.operations.actions import jobs as actions
from django_pgbus.operations.actions import rerun
from django_pgbus.storage.jobs import operations
from django_pgbus.tasks import tenant_keys
from django_pgbus.testing import deliver_published, run_enqueued
from tests.support import rows
from tests.support.factories import ArchivedFactory, DeadLetterFactory
from tests.support.queueing import claim_one
from tests.support.sessions import execute, sessions
from tests.support.terminal import Keyboard, document, pgbus
from tests.support.waiting import until

pytestmark = pytest.mark.django_db

SECRET = "tok-4111111111"
LIST = "/admin/pgbus/message/?state=finished"


@task(sensitive=("token",))
def plain(value=None, token=""):
    pass


@ensures_uniqueness(key=lambda token: token)
@task(sensitive=("token",))
def unique(token):
    pass


@subscribe("selection.refunded", idempotent=True)
def book(event):
    pass


@subscribe("selection.refunded")
def mail(event):
    pass


@pytest.fixture
def small_batches(monkeypatch):
    monkeypatch.setattr(actions.base, "JOBS_PER_READ", 2)
    monkeypatch.setattr(changes, "JOBS_PER_TRANSACTION", 2)
    monkeypatch.setattr(selection, "JOBS_PER_TRANSACTION", 2)


def finished(*results):
    run_enqueued(include_delayed=True)
    return [int(result.id) for result in results]


def handled(event, handler="book", **fields):
    columns = rows.event(task=f"{__name__}.{handler}") | {"event_id": event, "topic": "selection.refunded"}
    return ArchivedFactory(**columns | fields).id


def three_events_with_duplicates():
    """Store nine jobs for six pairs, and three skipped ones. Return the pairs."""
    events = [uuid4() for _ in range(3)]
    for handler, outcome in [("book", "succeeded"), ("mail", "succeeded"), ("book", "skipped"), ("book", "succeeded")]:
        for event in events:
            handled(event, handler, outcome=outcome)
    return sorted((event, f"{__name__}.{handler}") for event in events for handler in ("book", "mail"))


def enqueued_pairs():
    return sorted(Message.objects.values_list("event_id", "task"))


def submit(client, page):
    fields = defaultdict(list)
    for name, value in re.findall(r'type="hidden" name="([^"]+)" value="([^"]*)"', page.text):
        fields[name].append(html.unescape(value))
    return client.post(LIST, fields)


def left_out(result):
    return {entry["reason"]: entry["count"] for entry in result["left_out"]}


@pytest.mark.usefixtures("small_batches")
def test_each_pair_runs_once_across_batches():
    pairs = three_events_with_duplicates()
    dry = document("rerun", "--since", "1h", "--dry-run")
    assert (dry["matched"], dry["enqueued"], enqueued_pairs()) == (6, 0, [])
    done = document("rerun", "--since", "1h", "--yes")
    assert (done["enqueued"], enqueued_pairs()) == (6, pairs)
    assert left_out(dry) == left_out(done) == {str(rerun.NEVER_RAN): 3, str(rerun.SAME_PAIR): 3}


@pytest.mark.usefixtures("small_batches")
def test_each_pair_runs_once_across_requests_while_a_worker_runs_them(admin_client):
    pairs = three_events_with_duplicates()
    last = Archived.objects.latest("id").id
    page = submit(admin_client, admin_client.post(LIST, {"action": "rerun", "select_across": "1"}))
    while not page.context["progress"].over:
        deliver_published()
        page = submit(admin_client, page)
    deliver_published()
    assert sorted(Archived.objects.filter(id__gt=last).values_list("event_id", "task")) == pairs
    assert page.context["left_out"] == actions.left_out({str(rerun.NEVER_RAN): 3, str(rerun.SAME_PAIR): 3})
    assert LogEntry.objects.count() == 6


@pytest.mark.usefixtures("small_batches")
@pytest.mark.parametrize("run_between", [False, True])
def test_sending_each_request_twice_runs_each_job_once(admin_client, run_between):
    ids = finished(*(plain.enqueue(number) for number in range(3)))
    page = admin_client.post(LIST, {"action": "rerun", "select_across": "1"})
    for _ in range(2):
        next_page = submit(admin_client, page)
        if run_between:
            run_enqueued()
        submit(admin_client, page)
        page = next_page
    assert Message.objects.count() + Archived.objects.exclude(id__in=ids).count() == 3


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("atomic_requests", [False, True])
def test_a_request_that_is_sent_again_while_it_runs_enqueues_each_job_once(admin_client, monkeypatch, atomic_requests):
    monkeypatch.setitem(connection.settings_dict, "ATOMIC_REQUESTS", atomic_requests)
    finished(plain.enqueue(1), plain.enqueue(2))
    page = admin_client.post(LIST, {"action": "rerun", "select_across": "1"})
    has_begun, may_go_on, enqueue_again = threading.Event(), threading.Event(), rerun.one_job.enqueue_again

    def hold_the_first_call(job):
        if not has_begun.is_set():
            has_begun.set()
            assert may_go_on.wait(20)
        return enqueue_again(job)

    def is_waiting():
        return execute("SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND NOT granted")

    monkeypatch.setattr(rerun.one_job, "enqueue_again", hold_the_first_call)
    with sessions(2) as (first, reloaded):
        requests = [first.begin(submit, admin_client, page)]
        assert has_begun.wait(20)
        requests.append(reloaded.begin(submit, admin_client, page))
        until(lambda: is_waiting() or requests[1].done())
        may_go_on.set()
        assert [request.result(20).status_code for request in requests] == [302, 302]
    assert Message.objects.count() == 2


@pytest.mark.usefixtures("small_batches")
def test_a_job_and_its_reruns_make_one_call():
    first, _other = finished(plain.enqueue(), plain.enqueue())
    reruns = []
    for _ in range(4):
        reruns.append(document("rerun", reruns[-1] if reruns else first)["id"])
        run_enqueued()
    assert f"job {first}" in pgbus("show", reruns[0]).out
    assert document("rerun", *reruns, "--dry-run")["matched"] == 1
    assert document("rerun", first, reruns[-1], "--dry-run")["matched"] == 1
    done = document("rerun", "--since", "1h", "--yes")
    assert (done["enqueued"], left_out(done)) == (2, {str(rerun.SAME_CALL): 4})


def test_the_output_names_the_given_job_that_is_left_out():
    ids = [*finished(unique.enqueue(SECRET)), *finished(unique.enqueue(SECRET))]
    output = pgbus("rerun", *ids, "--yes").out
    assert (f"Job {ids[1]} " in output, "No job" in output) == (True, False)


def test_sigterm_says_how_far_the_command_got(monkeypatch, capsys):
    finished(plain.enqueue())
    monkeypatch.setattr(
        rerun.one_job, "enqueue_again", lambda job: signal.getsignal(signal.SIGTERM)(signal.SIGTERM, None)
    )
    previous = signal.signal(signal.SIGTERM, signal.SIG_DFL)
    try:
        with pytest.raises(SystemExit):
            call_command("pgbus", "rerun", "--since", "1h", "--yes")
    finally:
        left_behind = signal.signal(signal.SIGTERM, previous)
    assert (capsys.readouterr().err.count("at least"), left_behind) == (1, signal.SIG_DFL)


def test_a_later_selection_runs_the_pair_again():
    handled(uuid4())
    for _ in range(2):
        assert document("rerun", "--since", "1h", "--yes")["enqueued"] == 1
        deliver_published()


def test_an_event_id_names_another_event_in_each_tenant(monkeypatch):
    monkeypatch.setattr(tenant_keys, "middleware_name", lambda: "tenant")
    event = uuid4()
    for tenant in ("acme", "globex", "acme"):
        handled(event, payload=f'{{"payload":1,"headers":{{}},"context":{{"tenant":"{tenant}"}}}}')
    document("rerun", "--since", "1h", "--yes")
    payloads = Message.objects.order_by("id").values_list("payload", flat=True)
    assert list(map(tenant_keys.tenant_of, payloads)) == ["acme", "globex"]


def test_a_job_that_never_ran_is_left_out_unless_it_is_named_alone():
    operations.cancel([cancelled := int(plain.using(run_after=timedelta(days=1)).enqueue().id)])
    [ran] = finished(plain.enqueue())
    assert document("rerun", cancelled, "--dry-run")["matched"] == 1
    done = document("rerun", cancelled, ran, "--yes")
    assert (done["enqueued"], [problem["id"] for problem in done["problems"]]) == (1, [cancelled])


def test_refusals_are_counted_and_the_others_run_in_order():
    ids = [*finished(unique.enqueue(SECRET)), *finished(unique.enqueue(SECRET)), ArchivedFactory(task="gone.task").id]
    ids += finished(*(plain.enqueue(number) for number in range(2)))
    ran = pgbus("rerun", *reversed(ids), "--yes")
    assert (ran.code, SECRET in ran.out + ran.err) == (1, False)
    originals = [Archived.objects.get(id=id).payload[1:] for id in (ids[0], *ids[3:])]
    copies = Message.objects.order_by("id")
    assert all(copy.payload.endswith(original) for copy, original in zip(copies, originals, strict=True))


@pytest.mark.parametrize("arguments", [[], ["1", "--queue", "default"], ["--state", "dead"], ["--task", ""]])
def test_bad_input_changes_nothing(arguments):
    finished(plain.enqueue())
    assert (pgbus("rerun", *arguments, "--yes").code, Message.objects.count()) == (2, 0)


def test_several_jobs_need_a_confirmation(monkeypatch):
    ids = finished(plain.enqueue(), plain.enqueue())
    monkeypatch.setattr("sys.stdin", Keyboard("n\n"))
    assert (bool(pgbus("rerun", *ids).code), Message.objects.count()) == (True, 0)


def test_an_interrupted_command_says_how_many_it_has_enqueued(monkeypatch, capsys):
    finished(*(plain.enqueue() for _ in range(5)))
    enqueue_again = rerun.one_job.enqueue_again

    def interrupted(job):
        if Message.objects.count() == 3:
            raise KeyboardInterrupt
        return enqueue_again(job)

    monkeypatch.setattr(rerun.one_job, "enqueue_again", interrupted)
    with pytest.raises(KeyboardInterrupt):
        call_command("pgbus", "rerun", "--since", "1h", "--yes")
    assert "at least 3 jobs" in capsys.readouterr().err


def test_the_admin_runs_ticked_jobs_again_and_their_pages_say_so(admin_client):
    ids = [*finished(plain.enqueue(1, SECRET)), handled(uuid4())]
    assert admin_client.get(LIST).text.count('name="_selected_action"') == 2
    asked = admin_client.post(LIST, {"action": "rerun", "_selected_action": ids})
    assert (SECRET in asked.text, Message.objects.count()) == (False, 0)
    submit(admin_client, asked)
    for original, copy in zip(ids, Message.objects.order_by("id"), strict=True):
        page = admin_client.get(reverse("admin:pgbus_message_change", args=[copy.id])).text
        assert ("field-rerun_text" in page, SECRET in page) == (True, False)
        original_url = reverse("admin:pgbus_archived_change", args=[original])
        assert original_url in page
        assert "field-rerun_text" not in admin_client.get(original_url).text


def test_a_ticked_job_that_finishes_after_the_confirmation_is_left_out(admin_client):
    ids = [*finished(plain.enqueue()), int(plain.enqueue().id)]
    asked = admin_client.post(LIST, {"action": "rerun", "_selected_action": ids})
    run_enqueued()
    submit(admin_client, asked)
    assert Message.objects.count() == 1


def test_the_confirmations_queries_do_not_grow_with_the_jobs(admin_client):
    def queries():
        three_events_with_duplicates()
        finished(plain.enqueue())
        with CaptureQueriesContext(connection) as captured:
            admin_client.post(LIST, {"action": "rerun", "select_across": "1"})
        return len(captured)

    assert queries() >= queries()


def test_a_viewer_cannot_run_jobs_again(client):
    ids = finished(plain.enqueue())
    user = User.objects.create_user("viewer", is_staff=True)
    user.user_permissions.set(Permission.objects.filter(codename__startswith="view_"))
    client.force_login(user)
    assert 'value="rerun"' not in client.get(LIST).text
    assert client.post(LIST, {"action": "rerun", "_selected_action": ids, "post": "yes"}).status_code == 403


def test_force_cancel_warns_and_is_offered_only_once(admin_client):
    id = int(plain.enqueue().id)
    claim_one()
    page, button = (reverse(f"admin:pgbus_message_{name}", args=[id]) for name in ("change", "force_cancel"))
    assert button in admin_client.get(page).text
    assert "other jobs" in pgbus("cancel", id, "--force").err
    assert button not in admin_client.get(page).text


def test_a_confirmation_spells_out_several_reasons(admin_client):
    DeadLetterFactory(reason="exhausted")
    url = "/admin/pgbus/message/?state=dead&reason=exhausted,gave_up"
    criteria = dict(admin_client.post(url, {"action": "redrive", "select_across": "1"}).context["criteria"])
    assert criteria["Reason"] == f"{DeadLetter.Reason.EXHAUSTED.label}, {DeadLetter.Reason.GAVE_UP.label}"
