"""What a job's page hides is also missing from the lists, the export and the results of a search."""

from __future__ import annotations

import pytest
from django.contrib.auth.models import Permission
from django.urls import reverse

from django_pgbus import task, workflows
from django_pgbus.models import DeadLetter, Message
from django_pgbus.runtime.execution import runnable
from django_pgbus.tasks.masking import MASK
from django_pgbus.testing import consume_stream, deliver_published
from tests.support.factories import BlockedExecutionFactory
from tests.support.ranges import a_group, a_stream, empty_registries
from tests.support.terminal import pgbus

pytestmark = pytest.mark.django_db

JOBS = "admin:pgbus_message_changelist"
WORD = "POSPASS123"
URL = f"https://ann:{WORD}@example.com/"


def found(client, text):
    return [int(row["id"]) for row in client.get(reverse(JOBS), {"q": text}).context["rows"]]


def pages_of(client, id):
    """Return the job's page, the list and the export."""
    all_jobs = f"{reverse(JOBS)}?state=ready,parked,dead,succeeded"
    addresses = [reverse("admin:pgbus_message_change", args=[id]), all_jobs, f"{all_jobs}&export=csv"]
    responses = [client.get(address, follow=True) for address in addresses]
    assert [response.status_code for response in responses] == [200] * len(addresses)
    return [response.getvalue().decode() for response in responses]


@task
def log_in(password, url): ...


@task
def prepare(): ...


@pytest.mark.parametrize(
    ("args", "kwargs"), [([WORD, URL], {}), ([WORD], {"url": URL}), ([], {"password": WORD, "url": URL})]
)
def test_a_credential_is_masked_in_the_other_arguments(args, kwargs, admin_client):
    result = log_in.enqueue(*args, **kwargs)
    for text in [*pages_of(admin_client, result.id), repr(result), pgbus("show", result.id).out]:
        assert WORD not in text
        assert f"ann:{MASK}@example.com" in text
    assert found(admin_client, WORD[:-1]) == []
    assert found(admin_client, "example.com") == [int(result.id)]


def test_a_credential_is_masked_in_the_other_arguments_of_a_later_link(admin_client):
    workflows.chain(prepare, workflows.ignore_previous(log_in, [WORD, URL])).enqueue()
    page, *_ = pages_of(admin_client, Message.objects.get().pk)
    assert WORD not in page
    assert f"ann:{MASK}@example.com" in page


def refuse(entry):
    raise ValueError("No mailbox")


@pytest.fixture(params=["ready", "parked", "dead", "succeeded"])
def routed_job(request):
    runnable.forget()
    with empty_registries():
        a_stream().append({"note": WORD})
        a_group(accept if request.param == "succeeded" else refuse, max_attempts=1, route_to="mail")
        consume_stream("ledger")
        job = Message.objects.get()
        id = job.pk
        if request.param == "parked":
            job.delete()
            id = BlockedExecutionFactory(task=job.task, topic=job.topic, payload=job.payload).pk
        elif request.param != "ready":
            deliver_published(raise_failures=False)
        assert DeadLetter.objects.exists() == (request.param == "dead")
        yield id
    runnable.forget()


def accept(entry): ...


def test_the_job_of_a_routed_entry_needs_the_permission_for_its_payload(routed_job, admin_client, login):
    others = Permission.objects.filter(content_type__app_label="pgbus").exclude(codename="view_stream_entries")
    client = login(*others.values_list("codename", flat=True))

    assert not any(WORD in text for text in pages_of(client, routed_job))
    for page in ("error", "blockedexecution"):
        assert WORD not in client.get(reverse(f"admin:pgbus_{page}_changelist"), follow=True).text
    assert found(client, WORD) == found(client, f"note={WORD}") == []
    assert WORD not in client.get(reverse(JOBS), {"q": "ledger", "export": "csv"}).getvalue().decode()
    assert client.get(reverse(JOBS), {"q": WORD, "export": "csv"}).getvalue().count(b"\n") == 1
    assert found(client, "ledger") == [routed_job]

    assert WORD in pgbus("show", routed_job).out
    assert [WORD in text for text in pages_of(admin_client, routed_job)] == [True] * 3
    assert found(admin_client, WORD) == [routed_job]
