"""A search finds a job by its debounce key, of which only the hash is stored."""

from __future__ import annotations

import pytest

from django_pgbus import Debounce, task
from django_pgbus.operations.reporting import scan
from django_pgbus.operations.reporting.search import JobFilter, find
from tests.support.tenants import MIDDLEWARE, tenant

pytestmark = pytest.mark.django_db
TOKEN = "tok-4111111111"


@task(debounce=Debounce(wait=60, key=lambda id: f"product-{id}"))
def reindex(id):
    pass


@task(debounce=Debounce(wait=60, key=lambda id, card: f"card-{card}"), sensitive=["card"])
def by_card(id, card):
    pass


@task(debounce=Debounce(wait=60, key=lambda id, password: f"login-{password}"))
def by_password(id, password):
    pass


@task(debounce=Debounce(wait=60, key=lambda id, card: f"user-{id}"), sensitive=["card"])
def by_user(id, card):
    pass


@pytest.fixture(autouse=True)
def _small_steps(monkeypatch):
    """Make every step cover two jobs, so that all but the first go through the preselection in SQL."""
    for name in ("FIRST_STEP_ROWS", "MAX_STEP_ROWS", "MIN_STEP_ROWS"):
        monkeypatch.setattr(scan, name, 2)


def found(text):
    return [str(job.id) for job in reversed(find(JobFilter(text=text), seconds=60).jobs)]


def test_the_whole_key_finds_its_jobs():
    ids = [reindex.enqueue(id).id for id in (5, 50, 6, 7, 5)]
    assert found("product-5") == [ids[0], ids[4]]
    assert found("product-8") == []


def test_a_key_with_a_secret_confirms_no_guess():
    for declared in (by_card, by_password):
        declared.enqueue(1, TOKEN)
    id = by_user.enqueue(1, TOKEN).id
    assert [found(f"{prefix}-{TOKEN}") for prefix in ("card", "login")] == [[], []]
    assert found("user-1") == [id]


def test_a_tenants_key_is_found_with_or_without_its_prefix(settings):
    settings.PGBUS = {**getattr(settings, "PGBUS", {}), "MIDDLEWARE": MIDDLEWARE}
    ids = []
    for name in ("north", "south", "east", "west"):
        with tenant(name):
            ids.append(reindex.enqueue(5).id)
    assert found("product-5") == ids
    assert found("north:product-5") == ids[:1]
