"""PostgreSQL restarts in the middle of an operator's action."""

import pytest
from django.contrib.admin.models import LogEntry
from django.contrib.auth.models import User
from django.test import Client
from django.urls import reverse

from django_pgbus.admin.jobs import selection
from django_pgbus.models import Archived, DeadLetter, Message
from tests.support.factories import DeadLetterFactory, MessageFactory

pytestmark = pytest.mark.needs_session("restarts a server of its own, before which no pooler stands")


def ids_in(model):
    return sorted(model.objects.values_list("id", flat=True))


def logged_ids():
    return sorted(map(int, LogEntry.objects.values_list("object_id", flat=True)))


@pytest.mark.parametrize(
    ("action", "factory", "source", "target"),
    [("redrive", DeadLetterFactory, DeadLetter, Message), ("discard", MessageFactory, Message, Archived)],
)
def test_the_log_matches_the_changes_and_a_reload_finishes_the_action(
    server, monkeypatch, action, factory, source, target
):
    client = Client(raise_request_exception=False)
    client.force_login(User.objects.create_superuser("operator"))
    ids = [job.id for job in factory.create_batch(5)]
    address = reverse(f"admin:pgbus_{source._meta.model_name}_changelist")
    question = client.post(address, {"action": action, "_selected_action": ids})
    confirmation = {**dict(question.context["hidden"]), "_selected_action": ids, "post": "yes"}
    log_changes = selection.log_changes

    def restart_before_the_second_commit(*args, **kwargs):
        log_changes(*args, **kwargs)
        if LogEntry.objects.count() == 4:
            monkeypatch.setattr(selection, "log_changes", log_changes)
            server.postgres.stop("immediate")
            server.start()

    monkeypatch.setattr(selection, "JOBS_PER_TRANSACTION", 2)
    monkeypatch.setattr(selection, "log_changes", restart_before_the_second_commit)

    assert client.post(address, confirmation).status_code == 500
    assert (ids_in(target), logged_ids(), ids_in(source)) == (ids[:2], ids[:2], ids[2:])

    assert client.post(address, confirmation).status_code == 302
    assert (ids_in(target), logged_ids(), ids_in(source)) == (ids, ids, [])
