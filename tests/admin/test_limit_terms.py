"""What the admin says about a limit: the meaning of its duration, and its highest value."""

from __future__ import annotations

import pytest
from django.urls import reverse

from django_pgbus import set_concurrency_limit, set_rate_limit
from django_pgbus.concurrency.policy import MAX_LIMIT
from django_pgbus.limits.rate.policy import MAX_TO
from django_pgbus.models import LimitOverride
from django_pgbus.tasks import secret_keys
from django_pgbus.tasks.masking import MASK
from tests.support.constrained import enqueue, one
from tests.support.locks_page import address

pytestmark = pytest.mark.django_db(transaction=True)


def test_a_holders_page_ties_the_duration_to_the_slot(admin_client):
    page = admin_client.get(reverse("admin:pgbus_message_change", args=[enqueue(one, "a")]))

    assert "loses its slot" in page.text


@pytest.mark.parametrize(("kind", "highest"), [("semaphore", MAX_LIMIT), ("rate", MAX_TO)])
def test_set_limit_offers_the_highest_limit_that_it_accepts(admin_client, kind, highest):
    set_concurrency_limit("a", 2)
    set_rate_limit("a", 2, per=1)
    url = address("set_limit", key=secret_keys.reference("a", MASK), kind=kind)
    assert f'max="{highest}"' in str(admin_client.get(url).context["form"]["to"])

    refused = admin_client.post(url, {"post": "yes", "to": highest + 1, "per": 1})
    assert refused.context["form"].has_error("to", "max_value")

    admin_client.post(url, {"post": "yes", "to": highest, "per": 1})
    assert LimitOverride.objects.get(kind=kind).value == highest
