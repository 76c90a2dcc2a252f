"""Each check of the failover scenario passes on correct records and fails on faulty ones."""

from __future__ import annotations

import json
from collections import Counter

import pytest

from tools.chaos import failover
from tools.chaos.failover import cluster
from tools.chaos.failover.checks import CHECKS, EFFECTS, STEADY_KINDS, Commit, Order, Records, Report
from tools.chaos.failover.programs import Programs, SetupError
from tools.chaos.run import as_json

pytestmark = pytest.mark.release

PROMOTION_LSN = 1000


def correct_records(*, synchronous=False):
    """Return records with each kind of order on both timelines. Job 100 is the new primary's first job."""
    records = Records(synchronous=synchronous, promotion_lsn=PROMOTION_LSN, workers_before=[7], workers_after=[7])
    for timeline, first_id, lsn in ((1, 0, 500), (2, 100, 1500)):
        for id, kind in enumerate(STEADY_KINDS, first_id):
            token = f"{kind}-{timeline}"
            records.commits.append(Commit(token, kind, [id], timeline, lsn - 10, lsn))
            records.orders.append(Order(token, kind, [id]))
            records.effects.update((token, name) for name in EFFECTS[kind])
            records.results[id] = token
    if not synchronous:
        records.commits.append(Commit("lost", "plain", [100], 1, PROMOTION_LSN - 10, PROMOTION_LSN + 1))
        records.contested = {100}
    return records


def report_on(records):
    report = Report(settings={})
    report.add("run", records)
    return report


def drop_commits(records, token):
    records.commits = [commit for commit in records.commits if commit.token != token]


FAULTS = {
    "a commit that the standby had": ("lost", lambda r: r.commits.append(Commit("x", "plain", [], 1, 990, 1000))),
    "a commit on the new primary": ("lost", lambda r: r.commits.append(Commit("x", "plain", [], 2, 1990, 2000))),
    "any synchronous commit": ("lost", lambda r: setattr(r, "synchronous", True)),
    "a promotion LSN that is too low": ("promotion-lsn", lambda r: setattr(r, "promotion_lsn", 0)),
    "no plain effect": ("missing-effects", lambda r: r.effects.pop(("plain-1", "ran"))),
    "no batch callback": ("missing-effects", lambda r: r.effects.pop(("batch-1", "finished 3 of 3"))),
    "an entry counted twice": ("doubled-effects", lambda r: r.effects.update([("entry-1", "committed")])),
    "an atomic step twice": ("doubled-effects", lambda r: r.effects.update([("workflow-1", "reserved")])),
    "a lost job committed": ("orphaned-effects", lambda r: r.effects.update([("lost", "committed")])),
    "the result of a lost job": ("wrong-job", lambda r: r.results.update({100: "lost"})),
    "no result": ("wrong-job", lambda r: r.results.pop(0)),
    "the failure of a lost job": ("wrong-job", lambda r: r.failed_once.add(100)),
    "a requeue by a lost job": ("wrong-job", lambda r: r.effects.update([("plain-2", "ran")])),
    "a held slot": ("stranded", lambda r: r.leftovers.update({"concurrency slots": 1})),
    "a dead letter": ("dead-letters", lambda r: r.dead_letters.append("job 3: failed")),
    "no event afterwards": ("continued", lambda r: drop_commits(r, "event-2")),
    "a replaced process": ("workers", lambda r: setattr(r, "workers_after", [8])),
    "no event before": ("untested", lambda r: drop_commits(r, "event-1")),
    "no loss": ("untested", lambda r: drop_commits(r, "lost")),
    "no reissued id": ("untested", lambda r: r.commits[-1].jobs.clear()),
    "no contested id": ("untested", lambda r: r.contested.clear()),
}


@pytest.mark.parametrize("synchronous", [True, False])
def test_correct_records_pass(synchronous):
    printed = json.loads(json.dumps(as_json(report_on(correct_records(synchronous=synchronous)))))
    assert printed["checks"] == dict.fromkeys(CHECKS, 0)


def test_plain_effects_may_repeat_and_outlive_their_order():
    records = correct_records()
    records.effects += Counter([("plain-1", "ran"), ("lost", "ran")])
    assert report_on(records).red == []


@pytest.mark.parametrize("fault", FAULTS)
def test_a_fault_fails_only_its_check(fault):
    check, spoil = FAULTS[fault]
    records = correct_records()
    spoil(records)
    assert report_on(records).red == [check]


def test_every_check_has_a_fault():
    assert {check for check, _ in FAULTS.values()} == set(CHECKS)


def test_a_later_run_does_not_hide_a_failure():
    records = correct_records()
    records.results.clear()
    report = report_on(records)
    report.add("later", correct_records())
    assert report.red == ["wrong-job"]


def test_a_missing_etcd_ends_the_scenario_with_status_2(monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    assert failover.main([]) == 2


def test_a_cluster_that_does_not_start_reports_the_end_of_each_log(monkeypatch, tmp_path):
    program = tmp_path / "server"
    program.write_text('#!/bin/sh\necho first line; seq 100; echo "cannot use ${1##*/}" >&2\n')
    program.chmod(0o755)
    servers = cluster.Cluster(Programs(tmp_path, program, program, None), tmp_path, tmp_path, synchronous=False)

    def no_primary():
        for process in (servers._etcd, *(node.patroni for node in servers.nodes)):
            process.wait()

    monkeypatch.setattr(servers, "primary", no_primary)
    monkeypatch.setattr(cluster, "_listens", lambda port: True)
    monkeypatch.setattr(cluster, "TIMEOUT_SECONDS", 0)
    with pytest.raises(SetupError) as raised:
        servers.start()
    for name in ("etcd", "node1", "node2", "node3"):
        assert f"cannot use {name}" in str(raised.value)
    assert "first line" not in str(raised.value)
