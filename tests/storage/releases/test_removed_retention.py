"""Removing `retention=` ends the retention, but not one that another service or an operator has set."""

from __future__ import annotations

from datetime import timedelta

import pytest

from django_pgbus.models import Release, StreamLog
from django_pgbus.storage.releases import known
from django_pgbus.streams import sweeps
from tests.support import stored

MINUTE = timedelta(minutes=1)
WITH = "Stream('ledger', retention=60)"
WITHOUT = "Stream('ledger')"


@pytest.fixture
def app(deployed):
    return deployed


def swept():
    sweeps.store_options()
    return StreamLog.objects.get().retention


@pytest.mark.parametrize("code", [WITHOUT, "@consume('ledger', group='a')\ndef handle(entry): ..."])
def test_migrate_ends_it_and_says_so_once(app, code):
    stored.stop_workers(app.deploy(WITH))
    assert "Ended the retention of stream ledger" in app.migrate(code)
    assert StreamLog.objects.get().retention is None
    assert "retention" not in app.migrate(code)


@pytest.mark.parametrize("migrates", [True, False])
def test_it_ends_when_the_older_workers_have_stopped(app, migrates):
    old = app.deploy(WITH)
    if migrates:
        assert "retention of stream ledger ends when" in app.migrate(WITHOUT)
    app.start(WITHOUT)
    assert swept() == MINUTE
    stored.stop_workers(old)
    assert swept() is None


def test_an_old_container_does_not_bring_it_back_but_a_rollback_does(app):
    stored.stop_workers(app.deploy(WITH))
    new = app.deploy(WITHOUT)
    app.deploy(WITH)
    assert StreamLog.objects.get().retention is None
    assert swept() is None
    stored.stop_workers(new)
    assert swept() == MINUTE


def test_adding_it_applies_at_once_and_a_rollback_ends_it(app):
    app.deploy(WITHOUT)
    new = app.deploy(WITH)
    assert StreamLog.objects.get().retention == MINUTE
    stored.stop_workers(new)
    stored.let_pass(2 * known.GRACE)
    assert swept() is None


@pytest.mark.parametrize("code", ["", f"import a_missing_library\n{WITH}"], ids=["stream removed", "broken module"])
def test_it_stays_if_the_whole_stream_is_missing(app, code):
    stored.stop_workers(app.deploy(WITH))
    assert "retention" not in app.migrate(code)
    assert swept() == MINUTE


def test_it_stays_if_only_workers_declare_it(app):
    app.migrate(WITHOUT)
    worker = app.start(WITH)
    assert swept() == MINUTE
    stored.stop_workers(worker)
    app.migrate(WITHOUT)
    assert swept() == MINUTE


@pytest.mark.parametrize("was_ours_too", [False, True])
def test_another_services_stays_although_its_workers_are_down(app, was_ours_too):
    stored.stop_workers(app.deploy(WITH))
    Release.objects.update(fingerprint="billing", core="billing", apps=["yard", "billing"])
    if was_ours_too:
        stored.stop_workers(app.deploy(WITH))
    stored.let_pass(2 * known.MAX_WAIT)
    assert "retention" not in app.migrate(WITHOUT)
    app.start(WITHOUT)
    assert swept() == MINUTE


def test_an_operators_stays(app):
    stored.stop_workers(app.deploy(WITH))
    StreamLog.objects.update(retention=2 * MINUTE)
    assert "retention" not in app.migrate(WITHOUT)
    assert swept() == 2 * MINUTE
    StreamLog.objects.update(retention=MINUTE)  # Even the value that the code once had.
    app.deploy(WITHOUT)
    assert swept() == MINUTE
