"""The jobs of a removed handler wait a day for its code, and then become dead letters that can be retried."""

from datetime import timedelta

import pytest
from django.db.models import F
from django.urls import reverse

from django_pgbus import publish
from django_pgbus.jobs import missing_code
from django_pgbus.limits.rate.pacing import queue_expired_jobs
from django_pgbus.models import BlockedExecution, DeadLetter
from django_pgbus.releases.known import GRACE, MAX_WAIT
from tests.events import examples
from tests.events.test_deploys import OLD, handler, project, swept  # noqa: F401
from tests.support import stored
from tests.support.running import run_burst

pytestmark = pytest.mark.django_db(transaction=True)


def work_after(passed):
    stored.let_pass(passed)
    BlockedExecution.objects.update(
        enqueued_at=F("enqueued_at") - passed, deadline=F("deadline") - passed.total_seconds()
    )
    missing_code.forget()
    queue_expired_jobs()
    run_burst("@events", restores_subscriptions=False)


def test_its_jobs_die_after_their_day_of_waiting_and_run_when_it_is_back(project, admin_client, settings):  # noqa: F811
    settings.PGBUS = {"MAX_ATTEMPTS": 1}
    old_release = project.start(handler())
    project.start("")
    for _ in range(3):
        publish("a", {})
    work_after(timedelta(0))
    stored.stop_workers(old_release)

    work_after(MAX_WAIT - GRACE)
    assert list(BlockedExecution.objects.values_list("task", "attempts")) == [(OLD, 0)] * 3
    assert swept() == set()

    work_after(2 * GRACE)
    assert list(DeadLetter.objects.values_list("task", flat=True)) == [OLD] * 3
    assert not BlockedExecution.objects.exists()

    project.start(handler())
    address = reverse("admin:pgbus_deadletter_changelist")
    ticked = {"action": "redrive", "_selected_action": list(DeadLetter.objects.values_list("id", flat=True))}
    question = admin_client.post(address, ticked)
    admin_client.post(address, {**dict(question.context["hidden"]), **ticked, "post": "yes"})
    work_after(timedelta(0))
    assert examples.seen == ["a"] * 3
    assert not DeadLetter.objects.exists()
