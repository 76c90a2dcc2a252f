"""
Markup and control characters are escaped on every page, in every text that a user or a project can write.

The columns are read from the database and the pages from the URL patterns, so new ones are covered automatically.
`test_markup.py` covers the special cases of single pages and actions.
"""

from __future__ import annotations

import json
import re
from typing import Any, Final
from urllib.parse import urlencode

import pytest
from django.contrib.admin.utils import quote
from django.db import connection
from django.db.models import F
from django.test import Client

from django_pgbus.models import StreamLog
from django_pgbus.workflows.gathering import BATCH_DESCRIPTION
from tests.admin.hostile import CONTROLS, EVIL
from tests.support.factories import SuperuserFactory
from tests.support.markup import ESCAPED, harmless
from tests.support.rows import now
from tests.support.scale import pages
from tests.support.scale.pages import Examples, Page, every_page
from tests.support.scale.seed import seed

pytestmark = [pytest.mark.django_db, pytest.mark.timeout(300)]

ROWS: Final = 200
ANN: Final = """<b title="'a&b">"""  # a person, who is named on every page
SENT_BACK: Final = re.compile(r'<(?:input|option|button)\b[^>]*? value="[^"]*"')  # A form must not change a key.
HALF: Final = {"task", "handler"}  # the others can be imported, so that their arguments are shown
WITHOUT_ID: Final = {"pgbus_unbindings", "pgbus_processed_events", "pgbus_compensations"}
# Words of ours, which the code chooses and compares.
OURS: Final = {
    "backend": "an alias of the settings",
    "epoch": "of the log",
    "office": "of an election",
    "outcome": "a choice",
    "prefix": "of a pattern",
    "reason": "a choice",
    "regex": "of a pattern",
    "resolution": "a choice",
    "state": "a choice",
    "status": "a choice",
    "strategy": "a choice",
    "suffix": "of a pattern",
    "waits_for": "a choice",
}
CHOICES: Final = {("pgbus_limit_overrides", "kind")}  # Other tables have a `kind` that is shown as it is.
TEXTS: Final = """
    SELECT attrelid::regclass::text, attname, format_type(atttypid, NULL),
           information_schema._pg_char_max_length(atttypid, atttypmod)
    FROM pg_attribute
    JOIN pg_class ON pg_class.oid = attrelid
    WHERE relname LIKE 'pgbus\\_%%' AND relkind IN ('r', 'p') AND NOT relispartition AND attnum > 0 AND NOT attisdropped
      AND format_type(atttypid, NULL) IN ('text', 'character varying', 'json', 'jsonb')
    ORDER BY 1, 2
"""
DOCUMENTS: Final = {
    "apps": [EVIL],
    "replacements": {EVIL: "2000-01-01"},
    "turns": {"0": EVIL},
    "cause": {"job": 1, "task": EVIL, "queue": EVIL, "exception": EVIL},
    "declarations": {"task": {EVIL: [EVIL, {}, EVIL, [EVIL]]}},
    "payload": {"args": [EVIL], "kwargs": {EVIL: {EVIL: [EVIL]}}, "payload": {EVIL: EVIL}, "headers": {EVIL: EVIL}},
    "errors": [
        {"exception": EVIL, "traceback": f"Traceback\n{EVIL}\nshop.{EVIL}: {EVIL}", "worker": EVIL, "attempt": 1}
    ],
    "properties": {EVIL: [EVIL]},
    "callbacks": {"on_finish": {"task": EVIL, "queue": EVIL, "priority": 0, "backend": "default", "due_in": 0.0}},
    "declared_by": [EVIL],
    "skips": [{"first": "2026-01-01T00:00Z", "last": "2026-01-01T00:00Z", "count": 1, "reason": EVIL}],
    "stack": {"frames": [{"file": EVIL, "line": 1, "function": EVIL, "in_project": True}]},
    "history": [],
    "released": [],
    "result": {EVIL: EVIL},
    "result_types": [[["result", EVIL], EVIL]],
}
KEYS: Final = ("key", "name")  # of what constrains a job


class EvilExamples(Examples):
    """What to ask, where every name has markup before it."""

    @property
    def stream(self) -> StreamLog:  # type: ignore[override]
        """Return the stream with the most entries."""
        return StreamLog.objects.get(name=f"{EVIL}ledger")

    def given(self) -> dict[str, Any]:
        """Return a value for each filter that offers none to choose from."""
        return {**super().given(), "queue": f"{EVIL}q001"}

    def of_pages(self) -> dict[str, dict[str, dict[str, Any]]]:
        """Return the queries; each list is searched for markup, too."""
        asked = {
            name: {
                label: {key: self._evil(key, value) for key, value in query.items()} for label, query in found.items()
            }
            for name, found in super().of_pages().items()
        }
        for name in ("retry", "discard"):  # Here, `group` is the id of an error group and not a stored name.
            asked[f"pgbus_error_{name}"] = {"": self.error_group}
        for name in ("semaphore", "streamlog", "subscription"):
            asked[f"pgbus_{name}_changelist"]["searched for markup"] = {"q": EVIL}
        return asked

    def _evil(self, key: str, value: Any) -> Any:
        return f"{EVIL}{value}" if key in {"group", "queue"} else value

    def objects(self, model: Any) -> dict[str, Any]:
        """Return the rows to look at."""
        name = model._meta.model_name
        if name == "queuestate":
            return {"paused": quote(f"{EVIL}q007")}
        if any(field.name == "task" for field in model._meta.fields):
            rows = model._default_manager.order_by("pk").annotate(half=F("pk") % 2)
            found = {label: rows.filter(half=half).first().pk for half, label in enumerate(("gone", "importable"))}
            return found | ({"running": super().objects(model)["running"]} if name == "message" else {})
        return super().objects(model)


def plant() -> list[str]:
    """Write markup into every text that is not ours, and return which."""
    with connection.cursor() as cursor:
        cursor.execute(TEXTS)
        columns = [found for found in cursor.fetchall() if found[1] not in OURS and found[:2] not in CHOICES]
        for table, column, kind, longest in columns:
            if column == "constraints":
                for key in KEYS:
                    cursor.execute(
                        f"UPDATE {table} SET constraints = replace(constraints::text, %s, %s)::{kind}",
                        [f'"{key}" : "', f'"{key}" : {json.dumps(EVIL)[:-1]}'],
                    )
            elif column in DOCUMENTS:
                document = json.dumps(DOCUMENTS[column])
                cursor.execute(f"UPDATE {table} SET {column} = %s::{kind} WHERE {column} IS NOT NULL", [document])
            else:
                which = "AND id %% 2 = 0" if column in HALF and table not in WITHOUT_ID else ""
                if (table, column) == ("pgbus_schedules", "error"):
                    which = "AND error <> ''"  # Otherwise every schedule would be failing.
                cursor.execute(
                    f"UPDATE {table} SET {column} = left(%s || {column}, %s) WHERE {column} IS NOT NULL {which}",
                    [EVIL, longest or 10_000],
                )
        # The batches of workflows have a list of their own, and only the start of the description tells them apart.
        cursor.execute(
            "UPDATE pgbus_batches SET description = %s || description WHERE id %% 4 = 0", [BATCH_DESCRIPTION]
        )
    return [f"{table}.{column}" for table, column, *_ in columns]


@pytest.fixture
def client(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Client:
    """A superuser with markup in their name, in a database that is full of it."""
    monkeypatch.setitem(globals(), "EVIL", getattr(request, "param", EVIL))
    seed(ROWS)
    planted = plant()
    assert {"pgbus_messages.task", "pgbus_streams.name", "pgbus_workers.host", "pgbus_archive.note"} <= {*planted}
    monkeypatch.setattr(pages, "Examples", EvilExamples)
    ann = SuperuserFactory(username=ANN)
    client = Client()
    client.force_login(ann)
    return client


def of_admin() -> list[Page]:
    return [page for page in every_page() if page.address.startswith("/admin/") and page.status == 200]


def is_list_variant(page: Page) -> bool:
    """Return whether the page is a list with a filter, search, order or page number."""
    return "_changelist" in page.name and "?" in page.address


def test_markup_is_escaped_on_every_page(client: Client) -> None:
    assert_escaped(client, [page for page in of_admin() if not is_list_variant(page)])


@pytest.mark.release
@pytest.mark.usefixtures("short_lists")
def test_markup_is_escaped_on_every_variant_of_a_list(client: Client) -> None:
    variants = [page for page in of_admin() if is_list_variant(page)]
    exports = [page for page in variants if "export=csv" in page.address]
    for page in exports:  # A browser does not render these, so only control characters matter.
        response = client.get(page.address)
        assert response["Content-Type"].startswith("text/csv"), page.name
        assert not {*CONTROLS} & {*response.getvalue().decode()}, page.name
    assert_escaped(client, [page for page in variants if page not in exports])


def assert_escaped(client: Client, visited: list[Page]) -> None:
    assert visited
    told = {}
    for page in visited:
        text = harmless(client, page.address)
        assert ANN not in text, page.name
        assert not {*CONTROLS} & {*SENT_BACK.sub("", text)}, page.name
        assert "&amp;lt;" not in text, f"{page.name} escapes twice"
        told[page.name] = ESCAPED in text
    may_be = ("searched", "of no task", "history", "index")  # finds nothing, or nobody has done anything yet
    silent = [name for name, shown in told.items() if not shown and not any(part in name for part in may_be)]
    # An empty form shows nothing stored. Nor does the Brokers page without BROKERS; tests/brokers checks its escaping.
    assert [name for name in silent if name not in {"pgbus_schedule_add", "pgbus_inboxstate_changelist"}] == []


@pytest.mark.release
@pytest.mark.usefixtures("short_lists")
def test_markup_in_query_parameters_is_escaped(client: Client) -> None:
    """What stands in an address comes from outside, too."""
    names = (
        "q",
        "queue",
        "key",
        "batch",
        "event",
        "state",
        "job",
        "window",
        "order",
        "group",
        "stream",
        "entry",
        "to",
        "o",
    )
    query = urlencode(dict.fromkeys((*names, "position", "p", "below", "task", "after", "e", "all"), EVIL))
    for path in sorted({page.address.partition("?")[0] for page in of_admin()}):
        for asked in (query, urlencode({"q": EVIL}), urlencode({"queue": EVIL, "window": "24h"})):
            harmless(client, f"{path}?{asked}", status={200, 400})


@pytest.mark.usefixtures("short_lists")
# An action refuses a queue or schedule name with control characters, so it must also run without them.
@pytest.mark.parametrize(
    "client",
    [
        pytest.param(EVIL.removeprefix(CONTROLS), id="markup"),
        pytest.param(EVIL, id="controls", marks=pytest.mark.release),
    ],
    indirect=True,
)
def test_markup_is_escaped_in_action_messages_and_the_admin_log(client: Client) -> None:
    for page in of_admin():
        if page.name.split()[0].endswith(("_changelist", "_change", "_history", "_entry")) or "pgbus" not in page.name:
            continue
        response = client.post(page.address, {"post": "yes", "up_to": 99999, "drops": "yes", "after": 0, "seen": now()})
        assert response.status_code in {200, 302}, page
        if response.status_code == 302:
            harmless(client, response["Location"])
    assert not {*CONTROLS} & {*harmless(client, "/admin/")}  # recent actions
