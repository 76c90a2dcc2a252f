"""The admin's form for a key's limit."""

from __future__ import annotations

import pytest

from django_pgbus import set_concurrency_limit, set_rate_limit
from django_pgbus.concurrency.policy import MAX_LIMIT
from django_pgbus.limits.rate.policy import MAX_TO
from django_pgbus.models import LimitOverride
from django_pgbus.tasks import secret_keys
from django_pgbus.tasks.masking import MASK
from tests.support.locks_page import address

pytestmark = pytest.mark.django_db(transaction=True)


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
