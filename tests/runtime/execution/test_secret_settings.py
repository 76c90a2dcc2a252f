"""A secret from the settings is masked by its value, so it needs no name in front of it."""

from __future__ import annotations

import base64
import io
import json
import logging
import warnings
from urllib.parse import quote, quote_plus

import pytest
from django.core.management import call_command
from django.test import override_settings
from django.utils.functional import SimpleLazyObject

from django_pgbus import models
from django_pgbus.runtime.execution.failures import describe
from django_pgbus.tasks.scrubbing import MASK
from django_pgbus.testing import run_enqueued
from tests.runtime.execution.error_shapes import SHAPES, caught
from tests.support.sentry import recording_sentry, sent
from tests.tasks import leaky

SECRET = "1234567:pear3Meadow8pear"
FORMS = {
    "verbatim": str,
    "repr": lambda secret: repr(secret)[1:-1],
    "json": lambda secret: json.dumps(secret)[1:-1],
    "path": quote,
    "query": quote_plus,
    "query in a query": lambda secret: quote_plus(quote_plus(secret)),
}


def shown(message):
    return str(describe(caught(ValueError(message))).exc_info)


@pytest.mark.parametrize(
    ("name", "value", "is_masked"),
    [
        ("MAPS_KEY", "plum7orchardplum", True),
        ("MAPS_KEY", "plum7orchardplu", False),
        ("MAPS_API_KEY", "plum-orchard-plum", True),
        ("BOT_TOKEN", "plum-orchard-plum", True),
        ("HOOK_SECRET", "plum-orchard-plum", True),
        ("FTP_PASSWORD", "plum-orchard-plum", True),
        ("DASHBOARD_CACHE_KEY", "dashboard-totals-by-day", False),
        ("TOKEN_MODEL", "oauth2_provider.AccessToken", False),
    ],
)
def test_the_name_and_value_of_a_setting_tell_a_secret(settings, name, value, is_masked):
    setattr(settings, name, value)
    assert shown(f"503 for /{value}/send") == f"503 for /{MASK if is_masked else value}/send"


@pytest.mark.parametrize("secret", [SECRET, "plum+7/or ch'ärd&plum==", "plum/7+" * 40], ids=["token", "odd", "long"])
@pytest.mark.parametrize("form", FORMS)
def test_an_escaped_or_encoded_secret_is_masked(settings, form, secret):
    settings.MAPS_KEY = secret
    assert shown(f"503 for /find?sig={FORMS[form](secret)}&town=Ulm") == f"503 for /find?sig={MASK}&town=Ulm"


@pytest.mark.parametrize("user", ["a", "an", "ann"])
def test_a_secret_in_base64_is_masked(settings, user):
    settings.MAPS_KEY = SECRET
    assert shown(f"Refused {base64.b64encode(f'{user}:{SECRET}'.encode()).decode()}.") == f"Refused {MASK}."


def test_a_secret_is_masked_whole_where_its_name_would_reveal_only_a_part(settings):
    settings.SECRET_KEY = "plum7orchard&pear3meadow"
    assert shown(f"Bad secret={settings.SECRET_KEY}") == f"Bad secret={MASK}"


@pytest.mark.parametrize("shape", ["message", "cause", "note", "group"])
def test_a_secret_is_masked_in_every_part_of_an_error(settings, shape):
    settings.MAPS_KEY = SECRET
    assert SECRET not in describe(SHAPES[shape](f"503 for /{SECRET}")).traceback


def test_an_error_that_quotes_no_secret_stays_as_it_is(settings):
    settings.MAPS_KEY = SECRET
    error = caught(ValueError("503 for /find?town=Ulm%2C+Germany"))
    assert describe(error).exc_info is error


def test_masking_follows_overridden_settings():
    assert shown(SECRET) == SECRET
    with override_settings(MAPS_KEY=SECRET):
        assert shown(SECRET) == MASK
    assert shown(SECRET) == SECRET


def test_lazy_and_invalid_settings_do_no_harm():
    evaluated = []
    lazy = SimpleLazyObject(lambda: evaluated.append(True))
    with override_settings(VAULT_TOKEN=lazy, SECRET_KEY="", NO_KEY=None, ZONE_KEY=SECRET):
        assert shown(SECRET) == MASK
    assert not evaluated


@pytest.mark.filterwarnings("ignore:The EMAIL_HOST_PASSWORD setting is deprecated")
def test_a_deprecated_setting_is_masked_without_a_warning():
    with override_settings(EMAIL_HOST_PASSWORD=SECRET), warnings.catch_warnings(record=True) as warned:
        warnings.simplefilter("always")
        assert shown(SECRET) == MASK
    assert not warned


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize(
    "task", [leaky.chats, leaky.chats_in_a_coroutine, leaky.chats_in_a_step], ids=["task", "coroutine", "workflow"]
)
def test_a_failed_job_shows_no_secret(settings, task, caplog):
    settings.CHAT_BOT_TOKEN = SECRET
    job = task.enqueue()
    with recording_sentry():
        run_enqueued(raise_failures=False)
        (event,) = sent("event")
    call_command("pgbus", "show", job.id, stdout=(output := io.StringIO()))
    lines = [logging.Formatter().format(record) for record in caplog.records if record.name != leaky.__name__]
    stored_log = str(list(models.StoredLog.objects.values()))
    for text in (output.getvalue(), "".join(lines), json.dumps(event["exception"]), stored_log):
        assert SECRET not in text
        assert "town=Ulm" in text
