"""Which names are those of credentials, and what a task can declare about them."""

from __future__ import annotations

import json

import pytest

from django_pgbus import Batch, Limit, current_batch, signals, task, workflows
from django_pgbus.compat import InvalidTask
from django_pgbus.models import DeadLetter
from django_pgbus.tasks import create, job_credentials, rules, secret_keys
from django_pgbus.tasks.calls import prepare_call
from django_pgbus.tasks.credentials import is_credential, may_hold_credentials
from django_pgbus.tasks.masking import MASK, credentials_in, masked, scrubbed
from django_pgbus.tasks.task import with_sensitive
from tests.support.running import run_burst

CREDENTIALS = """
    password new_password password1 dbPassword PASSWD passphrase secret clientSecret token api_token accessToken jwt
    Authorization Proxy-Authorization auth Cookie credentials api_key apikey APIKey aws_secret_access_key private_key
    signing_key X-Api-Key X-Hub-Signature user.password CLIENTSECRET csrfmiddlewaretoken
    api_keys tokens pwd password_confirm password_hash api_secret_v2 passwordConfirmation password_hash_v2 access_tokens
    admin_tokens loginTokens cached_access_tokens X-Hub-Signature-256
"""
OTHERS = """
    key cache_key idempotency_key token_id tokenizer author secretary password_changed_at signature cache_keys content_hash
    max_tokens input_tokens total_tokens token_count maxOutputTokens max_new_tokens cache_read_input_tokens N_TOKENS
"""


@task(readable=("page_token",), limit=Limit(to=1, key=lambda token, **_: f"api-{token}"))
def fetch(token, page_token=None, options=None): ...


@pytest.mark.parametrize("name", CREDENTIALS.split())
def test_the_name_of_a_credential_is_recognized_also_in_stored_text(name):
    assert is_credential(name)
    assert may_hold_credentials(json.dumps({name: 1}))


@pytest.mark.parametrize("name", OTHERS.split())
def test_other_names_stay_readable(name):
    assert not is_credential(name)
    assert not may_hold_credentials(json.dumps({name: 1}))


def test_a_readable_name_and_an_empty_credential_are_shown():
    options = [{"page_token": "p2", "password": "hunter2", "has_password": True, "secret": None}]
    shown = [{**options[0], "password": MASK}]
    assert masked(fetch, ["tok_1", "p1"], {"options": options}) == ([MASK, "p1"], {"options": shown})
    assert options[0]["password"] == "hunter2"


@pytest.mark.parametrize(
    "options", [{"readable": "token"}, {"readable": [1]}, {"readable": ["token"], "sensitive": ["token"]}]
)
def test_a_wrong_declaration_is_refused(options):
    with pytest.raises(InvalidTask, match="readable"):
        task(**options)(fetch.func)


def test_only_the_key_with_a_credential_is_encrypted_in_the_log(monkeypatch, caplog):
    assert fetch.module_path not in rules.sensitive_task_paths
    monkeypatch.setattr(secret_keys, "sensitive_task_paths", set())
    [secret] = rules.bind(fetch, ["tok_12345"], {}).rules
    signals.key_taken_over.send(sender=None, key=secret.key, name=secret.name)
    signals.key_taken_over.send(sender=None, key="order-17", name="")
    assert "order-17" in caplog.text
    assert "tok_12345" not in caplog.text


@task(limit=Limit(to=1, key=lambda url: url))
def download(url, rows, password="", **options): ...


@task(limit=Limit(to=1, key=lambda url: url))
def load(url, rows, **options): ...


def shown_key(a_task, *args, **kwargs):
    [job] = create.new_jobs(a_task.get_backend(), a_task, [prepare_call(a_task, args, kwargs)])
    [rule] = job.constraints.rules
    return rule.name or rule.key


@pytest.mark.parametrize(
    ("a_task", "args", "kwargs"),
    [
        (download, [[], "tok_12345"], {}),
        (load, [[]], {"apiKey": "tok_12345"}),
        (load, [[{"id": 1}, {"headers": {"X-Api-Key": "tok_12345"}}]], {}),
        (load, [({b"token": "tok_12345"},)], {}),
    ],
    ids=["parameter", "keyword", "nested", "converted"],
)
def test_a_key_shows_no_credential_of_any_argument(a_task, args, kwargs):
    assert shown_key(a_task, "/a?t=tok_12345", *args, **kwargs) == f"/a?t={MASK}"


@task(limit=Limit(to=1, key=lambda api_keys: f"api-{api_keys}"))
def sync(api_keys): ...


def test_masking_changes_the_name_of_a_key_but_not_the_stored_key():
    [masked_rule] = rules.bind(sync, ["key_12345"], {}).rules
    [plain_rule] = rules.bind(sync, ["key_12345"], {}, may_have_credentials=False).rules
    assert (masked_rule.name, plain_rule.name) == (f"api-{MASK}", "")
    assert masked_rule.key == plain_rule.key


def test_an_enqueue_does_not_search_arguments_without_the_name_of_a_credential(monkeypatch):
    monkeypatch.setattr(rules, "secrets_of", lambda *call: pytest.fail("The arguments were searched."))
    assert shown_key(load, "/a", [{"id": 1, "note": "token"}], max_tokens=5) == "/a"


@task
def connect(auth, requires_auth=True): ...


def test_only_what_looks_like_a_secret_is_masked_in_other_text():
    auth = {"user_id": 1001, "type": "user", "key": "long-enough", "password": "pw12"}
    text = "user 1001 long-enough pw12"
    assert scrubbed(text, connect, [auth], {}) == f"user 1001 {MASK} {MASK}"
    assert scrubbed(text, fetch, [None], {"options": {"credentials": auth}}) == f"user 1001 {MASK} {MASK}"
    assert scrubbed(text, with_sensitive(connect, ["auth"]), [auth], {}) == " ".join([MASK] * 4)
    assert connect.module_path not in rules.sensitive_task_paths


def test_a_boolean_parameter_is_masked_only_if_declared():
    assert masked(connect, ["pw12", True], {}) == ([MASK, True], {})
    assert masked(connect, [], {"requires_auth": True}) == ([], {"requires_auth": True})
    assert masked(with_sensitive(connect, ["requires_auth"]), ["pw12", True], {}) == ([MASK, MASK], {})


def test_a_bearer_token_is_masked_without_its_scheme():
    assert scrubbed("401 for abc123", connect, ["Bearer abc123"], {}) == f"401 for {MASK}"


def deny():
    error = ValueError("denied tok_12345")
    error.token = "tok_12345"
    raise error


@task(max_attempts=1)
def fails_in_step():
    workflows.step("deny", deny)


@task(max_attempts=1)
def quotes_property():
    raise ValueError(f"denied {current_batch().properties['api_token']}")


@task
def pages():
    for page in range(3):
        workflows.step(f"page-{page}", lambda page=page: {"token": f"tok_{page}"})
        workflows.on_cancel(f"undo-{page}", (connect, [None]))


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("failing", [fails_in_step, quotes_property], ids=["step", "batch"])
def test_a_credential_that_the_job_meets_while_it_runs_is_masked(failing, caplog):
    with Batch("Accounts", properties={"api_token": "tok_12345"}):
        failing.enqueue()
    run_burst("default")
    assert f"denied {MASK}" in str(DeadLetter.objects.get().errors)
    assert "denied tok_12345" not in caplog.text


@pytest.mark.django_db(transaction=True)
def test_a_step_value_is_searched_once(monkeypatch):
    searched = []
    monkeypatch.setattr(
        job_credentials, "credentials_in", lambda stored, readable: searched.append(stored) or credentials_in(stored)
    )
    pages.enqueue()
    run_burst("default")
    assert sum("tok_0" in stored for stored in searched) == 1
