"""Whose declarations are in force while releases overlap."""

import uuid
from datetime import timedelta

import pytest
from django.utils import timezone

from django_pgbus.models import Release, Worker
from django_pgbus.storage.releases import known, own, sql, sweeps
from django_pgbus.storage.releases.kinds import Kind
from django_pgbus.storage.releases.known import GRACE, MAX_WAIT
from django_pgbus.tasks.declarations import all_kinds
from tests.support.sessions import execute
from tests.support.stored import as_worker, declared, let_pass, migrate, start_worker, stop_workers

pytestmark = pytest.mark.django_db

NAME = "shop.tasks.push"
HAS = {"task": declared(NAME)}
MINUTE = timedelta(minutes=1)


@pytest.fixture(autouse=True)
def _no_releases(db):
    Release.objects.all().delete()
    own.forget()


def declaring():
    return [found.release.fingerprint for found in known.view().in_force("task", NAME)]


def test_an_old_worker_that_restarts_reverts_nothing():
    start_worker("old", **HAS)
    migrate("new", **HAS)
    stop_workers("old")
    assert declaring() == ["new"]
    start_worker("old", **HAS)
    assert declaring() == ["new", "old"]


def test_a_worker_that_imports_other_modules_than_its_migrate_is_not_newer_for_that():
    migrate("old migrate", core="old")
    migrate("new", **HAS)
    start_worker("old worker", core="old")
    assert declaring() == ["new"]


def test_a_removed_declaration_is_in_force_until_its_last_worker_stops():
    start_worker("old", **HAS)
    migrate("new")
    assert declaring() == ["old"]
    stop_workers("old")
    assert declaring() == []


def replace_a_process(fingerprint, lease=MINUTE):
    """End the release's only process as its supervisor does, and return the supervisor's id."""
    start_worker(fingerprint, **HAS)
    supervisor = uuid.uuid4()
    Worker.objects.filter(release=fingerprint).update(supervisor=supervisor, lease=lease)
    sql.BEGIN_REPLACEMENT.execute(worker=Worker.objects.get(release=fingerprint).id)
    stop_workers(fingerprint)
    return str(supervisor)


@pytest.mark.parametrize(("lease", "in_force"), [(MINUTE, ["old"]), (timedelta(0), [])])
def test_a_replaced_process_counts_for_one_lease(lease, in_force):
    replace_a_process("old", lease)
    start_worker("new")
    assert declaring() == in_force


def test_a_supervisor_that_stops_ends_only_its_own_replacements():
    first, second = replace_a_process("old"), replace_a_process("old")
    start_worker("new")
    for supervisor, in_force in [(second, ["old"]), (first, [])]:
        sql.END_REPLACEMENTS.execute(supervisor=supervisor)
        known.view(fresh=True)
        assert declaring() == in_force


def test_expired_replacements_do_not_pile_up():
    replace_a_process("old", timedelta(0))
    supervisor = replace_a_process("old")
    assert list(Release.objects.get().replacements) == [supervisor]


def test_migrate_can_read_the_releases_before_it_adds_the_column_of_replacements():
    """Otherwise the upgrade would miss a likely rename."""
    start_worker("old", **HAS)
    execute("ALTER TABLE pgbus_releases DROP COLUMN replacements")
    known.view(fresh=True)
    assert declaring() == ["old"]


def test_a_killed_worker_counts_until_its_lease_expires():
    start_worker("old", **HAS)
    start_worker("new")
    Worker.objects.filter(release="old").update(lease=timedelta(0))
    known.view(fresh=True)
    assert declaring() == []


def test_a_migrate_whose_workers_never_start_is_in_force_for_a_day():
    start_worker("old")
    migrate("new", **HAS)
    let_pass(MAX_WAIT - MINUTE)
    assert declaring() == ["new"]
    let_pass(2 * MINUTE)
    assert declaring() == []


def test_a_rollback_without_migrate_restores_the_terms_at_once_and_removes_the_rest_after_an_hour():
    start_worker("old", **HAS)
    migrate("new", **HAS)
    start_worker("new", **HAS)
    stop_workers("new")
    assert declaring() == ["old", "new"]
    let_pass(GRACE + MINUTE)
    assert declaring() == ["old"]


def test_a_rollback_with_migrate_takes_effect_at_once():
    migrate("old")
    migrate("new", **HAS)
    migrate("old")
    assert declaring() == []


def test_the_migrate_of_an_old_container_leaves_the_terms_to_the_running_release():
    start_worker("old", **HAS)
    start_worker("new", **HAS)
    stop_workers("old")
    migrate("old", **HAS)
    assert declaring() == ["new", "old"]
    stop_workers("new")
    assert declaring()[0] == "old"


def test_what_only_migrate_imports_lasts_as_long_as_the_workers_of_its_code():
    migrate("migrate", core="same", **HAS)
    start_worker("worker", core="same")
    let_pass(2 * MAX_WAIT)
    assert declaring() == ["migrate"]


def test_the_deploy_of_another_service_replaces_nothing():
    migrate("shop", **HAS)
    migrate("billing", apps=["billing"])
    assert declaring() == ["shop"]


def test_the_modules_of_another_service_are_not_imported_to_look_for_aliases():
    def resolve(name, declaration):
        resolved.append(name)

    resolved = []
    migrate("other", apps=["billing"], task=declared("billing.tasks.charge") | declared("billing.tasks.push"))
    kind = Kind(name="task", declared=lambda: HAS["task"], resolve=resolve)
    migrate("own", task=own.declarations(kind, known.view()))
    assert resolved == ["billing.tasks.push"]  # Its app may have been renamed, which one look rules out.
    own.declarations(kind, known.view())
    assert len(resolved) == 1
    migrate("renamed", task=declared(NAME, aliases=["billing.tasks.push"]))
    own.declarations(kind, known.view())
    assert resolved == ["billing.tasks.push"] * 2


def test_only_a_worker_concludes_that_something_was_removed():
    before = timezone.now() - MINUTE
    migrate("other")
    assert not known.is_removed("task", NAME, before)
    with as_worker():
        assert known.is_removed("task", NAME, before)
        start_worker("other with the task", **HAS)
        assert not known.is_removed("task", NAME, before - 2 * MAX_WAIT)
        assert known.is_removed("task", NAME, before, lambda terms: "limit" in terms)


def test_a_job_that_is_newer_than_the_workers_release_keeps_an_unknown_rule_for_an_hour():
    with as_worker():
        let_pass(2 * GRACE)
        own.store_for_worker(all_kinds())  # A restart does not make the worker newer than the job.
        assert not known.is_removed("task", NAME, timezone.now() - GRACE + MINUTE)
        assert known.is_removed("task", NAME, timezone.now() - GRACE - MINUTE)


def test_a_first_name_outlives_the_alias_but_not_the_reuse_of_the_name():
    def next_release(*names, aliases=None):
        code = {name: one for path in names for name, one in declared(path).items()}
        kind = Kind(name="task", declared=lambda: code, resolve=lambda name, _: (aliases or {}).get(name))
        found = own.declarations(kind, known.view())
        migrate(str(Release.objects.count()), task=found)
        return known.view().identity("task", names[0]).first_name

    assert next_release("shop.a") == "shop.a"
    assert next_release("shop.b", aliases={"shop.a": "shop.b"}) == "shop.a"
    assert next_release("shop.b") == "shop.a"
    assert next_release("shop.c", aliases={"shop.b": "shop.c"}) == "shop.a"
    assert next_release("shop.c", "shop.a") == "shop.c"


def test_past_deploys_add_only_their_changes_to_what_a_process_reads_and_keeps():
    for deploy in range(5):
        migrate(str(deploy), task=declared(NAME) | declared("shop.tasks.tuned", limit=deploy))
    assert sum(row.contents.count(NAME) for row in sql.RELEASES.rows(cached=[], limit=10)) == 1
    own.forget()
    assert len({id(release.declarations["task"][NAME]) for release in known.view().releases}) == 1


@pytest.mark.parametrize("is_new_process", [False, True])
def test_each_release_is_read_as_it_was_stored(is_new_process):
    history = {
        "first": {"task": declared("shop.b") | declared("shop.é"), "handler": declared("shop.h")},
        "added": {"task": declared("shop.a") | declared("shop.b") | declared("shop.zz") | declared("shop.é")},
        "changed": {"task": declared("shop.a", limit=None) | declared("shop.c", "shop.b", ["shop.b"]), "handler": {}},
        "emptied": {"task": {}, "handler": declared("shop.h")},
        "nothing": {},
        "returned": {"task": declared("shop.b")},
    }
    for fingerprint, kinds in history.items():
        migrate(fingerprint, **kinds)
        migrate(f"other {fingerprint}", apps=["billing"], **HAS)
    start_worker("added", **history["added"])
    if is_new_process:
        own.forget()
    found = {one.fingerprint: one.declarations for one in known.view().releases if one.apps == ("shop",)}
    assert found == history
    assert list(found["added"]["task"]) == list(Release.objects.get(pk="added").declarations["task"])


def test_the_identities_are_worked_out_again_only_after_a_deploy():
    migrate("old", **HAS)
    assert known.view().identities("task") is known.view(fresh=True).identities("task")
    migrate("new", task=declared("shop.tasks.send", NAME, [NAME]))
    assert "shop.tasks.send" in known.view().identity("task", NAME).linked_names


def test_the_purge_keeps_running_releases_and_the_latest(monkeypatch):
    monkeypatch.setattr(sweeps, "KEPT_RELEASES", 1)
    start_worker("running")
    migrate("superseded")
    migrate("latest")
    assert sweeps.purge() == 1
    assert set(Release.objects.values_list("pk", flat=True)) == {"running", "latest"}
