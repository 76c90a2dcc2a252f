"""What one reader of an event or a stream declares sensitive is masked for all of its readers."""

from __future__ import annotations

import json

import pytest
from django.urls import reverse

from django_pgbus import TryLater, publish, subscribe
from django_pgbus.events import declarations as event_declarations
from django_pgbus.events import subscriptions
from django_pgbus.events.handlers import handlers
from django_pgbus.models import ConsumerGroup, DeadLetter, EntryException, Subscription
from django_pgbus.runtime.execution import runnable
from django_pgbus.storage.releases import known
from django_pgbus.streams import declarations as stream_declarations
from django_pgbus.streams.consumers import consume, consumers
from django_pgbus.tasks.masking import MASK
from django_pgbus.testing import consume_stream, deliver_published
from tests.support import stored
from tests.support.ranges import a_group, a_stream, empty_registries, nothing

pytestmark = pytest.mark.django_db

IBAN = "DE02120300000000202051"
PAYLOAD = {"payer": {"iban": IBAN}, "city": "Leipzig"}
# The reader that declares the key is imported here, or is known only from the release of another service.
EITHER_READER = pytest.mark.parametrize("is_imported", [True, False], ids=["imported", "stored"])


@pytest.fixture(autouse=True)
def _only_these_readers():
    handlers_before = dict(handlers)
    handlers.clear()
    Subscription.objects.all().delete()
    runnable.forget()
    with empty_registries():
        yield
    handlers.clear()
    handlers.update(handlers_before)
    runnable.forget()


def books(event):
    """Handle an event without failing."""


def quotes(event_or_entry):
    raise ValueError(f"Cannot read {event_or_entry.payload}")


async def aquotes(event):
    quotes(event)


def postpones(entry):
    raise TryLater(f"Cannot send {entry.payload}")


def declare_careful_handler(pattern, is_imported):
    subscribe(pattern, sensitive=["iban"])(books)
    if not is_imported:
        terms = event_declarations.terms_of(handlers.pop(f"{__name__}.books"))
        stored.migrate("bank", apps=["bank"], handler=stored.declared("bank.handlers.books", **terms))


def declare_careful_group(stream, is_imported):
    consume(stream, group="careful", sensitive=["iban"])(nothing)
    if not is_imported:
        terms = stream_declarations.terms_of(consumers.pop((stream, "careful")))
        stored.migrate("bank", apps=["bank"], group=stored.declared(f"{stream}/careful", **terms))


def fail_a_handler(handler=quotes):
    subscribe("payments.#", max_attempts=1)(handler)
    subscriptions.declare(handlers.values())
    publish("payments.made", PAYLOAD)
    deliver_published(raise_failures=False)
    return DeadLetter.objects.get(task__endswith="quotes")


def fail_a_routed_entry():
    a_stream().append(PAYLOAD)
    a_group(quotes, max_attempts=1, route_to="routed")
    consume_stream("ledger", raise_failures=False)
    deliver_published(raise_failures=False)
    return DeadLetter.objects.get()


def assert_masked(text):
    assert (IBAN in text, "Leipzig" in text, MASK in text) == (False, True, True)


def assert_masked_in_admin(client, job):
    jobs = reverse("admin:pgbus_message_changelist")
    assert_masked(client.get(reverse("admin:pgbus_deadletter_change", args=[job.pk])).text)
    assert_masked(client.get(jobs, {"state": "dead"}).text)
    assert_masked(client.get(reverse("admin:pgbus_error_changelist")).text)
    found = [len(client.get(jobs, {"state": "dead", "q": text}).context["rows"]) for text in (IBAN, "Leipzig")]
    assert found == [0, 1]


@EITHER_READER
@pytest.mark.parametrize("handler", [quotes, aquotes])
def test_a_handlers_error_masks_what_another_handler_declares(handler, is_imported, caplog):
    declare_careful_handler("payments.*", is_imported)
    assert_masked(json.dumps(fail_a_handler(handler).errors))
    assert_masked(caplog.text)


@EITHER_READER
def test_a_handlers_job_is_shown_without_what_another_handler_declares_later(is_imported, admin_client):
    job = fail_a_handler()
    declare_careful_handler("payments.*", is_imported)
    assert_masked_in_admin(admin_client, job)
    assert_masked(admin_client.get(reverse("admin:pgbus_subscription_changelist"), {"q": job.event_id}).text)


@EITHER_READER
def test_a_handler_of_another_topic_masks_nothing(is_imported, admin_client):
    declare_careful_handler("refunds.*", is_imported)
    job = fail_a_handler()
    assert IBAN in json.dumps(job.errors)
    assert IBAN in admin_client.get(reverse("admin:pgbus_deadletter_change", args=[job.pk])).text
    found = admin_client.get(reverse("admin:pgbus_message_changelist"), {"state": "dead", "q": IBAN})
    assert len(found.context["rows"]) == 1


def test_a_job_with_an_invalid_topic_is_masked_for_every_handler(admin_client):
    job = fail_a_handler()
    declare_careful_handler("refunds.*", is_imported=True)
    DeadLetter.objects.update(topic="no topic..")
    assert_masked(admin_client.get(reverse("admin:pgbus_deadletter_change", args=[job.pk])).text)


@EITHER_READER
def test_a_groups_error_masks_what_another_group_declares(is_imported, caplog):
    a_stream().append(PAYLOAD)
    a_group(quotes, max_attempts=1)
    declare_careful_group("ledger", is_imported)
    known.set_own_first_seen_at(None)  # This process has not read the releases yet, like a new child of a pool.
    consume_stream("ledger", raise_failures=False)
    assert_masked(EntryException.objects.get().traceback)
    assert_masked(caplog.text)


@EITHER_READER
def test_a_groups_reason_masks_what_another_group_declares(is_imported):
    a_stream().append(PAYLOAD)
    a_group(postpones)
    declare_careful_group("ledger", is_imported)
    consume_stream("ledger")
    assert_masked(ConsumerGroup.objects.get(name="totals").backoff_reason)


@EITHER_READER
def test_a_failed_entry_is_shown_without_what_another_group_declares_later(is_imported, admin_client):
    a_stream().append(PAYLOAD)
    a_group(quotes, max_attempts=1)
    consume_stream("ledger", raise_failures=False)
    declare_careful_group("ledger", is_imported)
    entry = EntryException.objects.get()
    for page, args in (("change", []), ("entries", []), ("entry", [entry.pk])):
        assert_masked(
            admin_client.get(reverse(f"admin:pgbus_streamlog_{page}", args=[entry.group.stream_id, *args])).text
        )


@EITHER_READER
def test_a_group_of_another_stream_masks_nothing(is_imported):
    a_stream().append(PAYLOAD)
    a_group(quotes, max_attempts=1)
    declare_careful_group("ledger2", is_imported)
    consume_stream("ledger", raise_failures=False)
    assert IBAN in EntryException.objects.get().traceback


def test_a_routed_entrys_error_masks_what_another_group_declares():
    declare_careful_group("ledger", is_imported=False)
    assert_masked(json.dumps(fail_a_routed_entry().errors))


def test_a_routed_entrys_job_is_shown_without_what_another_group_declares_later(admin_client):
    job = fail_a_routed_entry()
    declare_careful_group("ledger", is_imported=False)
    assert_masked_in_admin(admin_client, job)
