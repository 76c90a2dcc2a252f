"""Parsing `--queues` and the other worker options."""

from __future__ import annotations

import math
import pickle
from argparse import ArgumentTypeError

import pytest
from django.test import override_settings

from django_pgbus import task
from django_pgbus.compat import InvalidTask
from django_pgbus.management import argument_types
from django_pgbus.worker.config import QueueGroupSpec, WorkerPlan, make_plan, parse_queues
from tests.storage.jobs import noop
from tests.worker.plans import process_plan


def test_queue_groups_are_declared_with_their_threads():
    assert parse_queues(" default, mail : 10; critical: 5 ;", threads=3) == (
        QueueGroupSpec(queues=("default", "mail"), threads=10),
        QueueGroupSpec(queues=("critical",), threads=5),
    )
    assert parse_queues("*", threads=3) == (QueueGroupSpec(queues=("*",), threads=3),)


def test_a_queue_group_serves_names_prefixes_and_all():
    (group,) = parse_queues("mail_*, default", threads=1)

    assert [q for q in ("mail_", "mail_in", "mail", "default", "defaults") if group.serves(q)] == [
        "mail_",
        "mail_in",
        "default",
    ]
    assert parse_queues("*", threads=1)[0].serves("whatever")


def test_queues_are_chosen_in_declared_order_then_by_name():
    (group,) = parse_queues("urgent, mail_*, *", threads=1)

    assert group.choose(["a", "mail_b", "urgent", "mail_a", "mail_b", "Z"]) == [
        "urgent",
        "mail_a",
        "mail_b",
        "Z",
        "a",
    ]
    assert group.names == ["urgent"]


def test_excluded_queues_are_ignored_by_every_queue_group():
    first, second = parse_queues("*, !reports: 2; default, reports_*: 1", threads=9, excluded="reports_big, slow_*")

    assert first.choose(["reports", "reports_big", "reports_small", "slow_one", "x"]) == ["reports_small", "x"]
    assert second.choose(["default", "reports_big", "reports_small"]) == ["default", "reports_small"]


QUEUES = ["@events", "@mail", "@mail_in", "default", "mail", "mail_in"]


@pytest.mark.parametrize(
    ("text", "served"),
    [
        ("*", ["default", "mail", "mail_in"]),
        ("@*", ["@events", "@mail", "@mail_in"]),
        ("@mail*", ["@mail", "@mail_in"]),
        ("@mail_*", ["@mail_in"]),
        ("@mail", ["@mail"]),
        ("mail*", ["mail", "mail_in"]),
        ("*, @*", QUEUES),
        ("*, @mail", ["default", "mail", "mail_in", "@mail"]),
        ("*, @*, !@mail*", ["@events", "default", "mail", "mail_in"]),
        ("*, @*, !mail*", ["@events", "@mail", "@mail_in", "default"]),
        ("*, @*, !*", ["@events", "@mail", "@mail_in"]),
        ("*, @*, !@*", ["default", "mail", "mail_in"]),
        ("*, !@mail", ["default", "mail", "mail_in"]),
        ("@*, !@mail", ["@events", "@mail_in"]),
        ("@*, !mail", ["@events", "@mail", "@mail_in"]),
    ],
)
def test_only_patterns_with_an_at_sign_match_event_queues(text, served):
    (group,) = parse_queues(text, threads=1)

    assert group.choose(QUEUES) == served
    assert [queue for queue in QUEUES if group.serves(queue)] == sorted(served)
    assert parse_queues(f"{text}: 1", threads=1) == (group,)


@pytest.mark.parametrize(
    ("text", "ranks"),
    [
        ("*, @*", {"default": 0, "@events": 0, "mail": 0}),
        ("@*, *", {"default": 0, "@events": 0, "mail": 0}),
        ("mail, *, @*", {"mail": 0, "default": 1, "@events": 1}),
        ("@mail, mail, @*, *", {"@mail": 0, "mail": 1, "default": 2, "@events": 2}),
        ("*, mail, @*", {"mail": 0, "default": 0, "@events": 2}),
        ("@*, mail, *", {"@events": 0, "mail": 1, "default": 2}),
        ("@mail*, @*, *", {"@mail": 0, "@events": 1, "default": 1}),
        ("*, @mail*", {"default": 0, "@mail": 1, "@events": None}),
    ],
)
def test_task_and_event_queues_alternate_when_both_wildcards_are_adjacent(text, ranks):
    (group,) = parse_queues(text, threads=1)

    assert {queue: group.rank(queue) for queue in ranks} == ranks


def test_events_get_a_group_of_their_own_beside_the_queues_that_are_named():
    assert make_plan(events=True, threads=3).process.queues_text == "@*: 3"
    assert make_plan(queues="mail: 2; *", events=True, threads=3).process.queues_text == "mail: 2; *: 3; @*: 3"
    assert make_plan(events=True, excluded="@slow", threads=1).process.queues_text == "@*,!@slow: 1"
    with override_settings(PGBUS={"QUEUES": "default"}):
        assert make_plan(events=True, threads=1).process.queues_text == "@*: 1"


def test_by_default_a_worker_serves_tasks_and_events():
    plan = make_plan(threads=1).process

    assert plan.queues_text == "*,@*: 1"
    assert plan.serves("default")
    assert plan.serves("@events")


@pytest.mark.parametrize("name", ["@", "@events", "@@", "@ x"])
def test_a_task_queue_cannot_begin_with_an_at_sign(name):
    with pytest.raises(InvalidTask, match="@.*events"):
        task(queue_name=name)(noop.func)
    with pytest.raises(InvalidTask, match="@.*events"):
        noop.using(queue_name=name)
    assert noop.using(queue_name="a@b").queue_name == "a@b"


@pytest.mark.parametrize(
    "text", ["default,mail: 10; critical: 5", "*: 3", "mail_*,*,!reports: 20", "a b: 1", "*,@*,!@mail_*: 2; @mail_*: 1"]
)
def test_a_plan_reads_back_what_it_prints(text):
    plan = process_plan(queue_groups=parse_queues(text, threads=7))

    assert plan.queues_text == text
    assert parse_queues(plan.queues_text, threads=1) == plan.queue_groups


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        ("", "at least one queue name"),
        (" ; ", "at least one queue name"),
        (": 5", "names no queue"),
        ("!mail: 5", "names no queue"),
        ("default: many", "a thread count after ':', got 'many'"),
        ("default: -1", "a thread count after ':', got '-1'"),
        ("default: 1.5", "a thread count after ':', got '1.5'"),
        ("default:", "a thread count after ':', got ''"),
        ("default: ٣", "a thread count"),
        ("default: 0", "1 to 1000 threads, got 0"),
        ("default: 100000", "1 to 1000 threads, got 100000"),
        ("a*b", "allowed only at the end"),
        ("**", "allowed only at the end"),
        ("a, b, a", "'a' is listed twice"),
        ("mail, !mail", "excludes every queue"),
        ("mail_in, mail_*, !mail*", "excludes every queue"),
        ("@mail, !@*", "excludes every queue"),
        ("@*, @mail, !@*", "excludes every queue"),
        ("@mail_*, !@mail*", "excludes every queue"),
        ("*, !@*, !*", "excludes every queue"),
        ("@*, @*", "is listed twice"),
        ("@*x", "allowed only at the end"),
        ("@: 3", "must not be empty"),
        ("@@mail", "more than one @"),
        ("x" * 201, "at most 200 characters"),
        ("a\x00b", "control character"),
    ],
)
def test_an_invalid_queue_specification_is_refused_with_a_clear_error(text, sentence):
    with pytest.raises(ValueError, match=sentence):
        parse_queues(text, threads=1)


@pytest.mark.parametrize(
    ("given", "sentence"),
    [
        ({"beat": 11.0}, "more than a third of the lease"),
        ({"burst": True, "reload": True}, "drop --burst or --reload"),
        ({"grace": -1.0}, "grace must be a finite number of at least 0"),
        ({"grace": math.nan}, "grace must be a finite number of at least 0"),
        ({"poll": math.inf}, "poll must be a finite number"),
        ({"max_jobs": 0}, "max jobs must be a finite number of at least 1"),
        ({"queue_groups": ()}, "at least one queue"),
    ],
)
def test_a_plan_that_cannot_work_is_refused(given, sentence):
    with pytest.raises(ValueError, match=sentence):
        process_plan(**given)


def test_a_worker_reloads_in_one_process_only():
    with pytest.raises(ValueError, match="drop --processes or --reload"):
        WorkerPlan(process=process_plan(reload=True), processes=2, name="w")
    with pytest.raises(ValueError, match="at least one process"):
        WorkerPlan(process=process_plan(), processes=0, name="w")


@pytest.mark.parametrize("text", ["", " ", ","])
def test_an_empty_list_of_groups_is_refused(text):
    with pytest.raises(ValueError, match="--streams"):
        make_plan(streams=text)


def test_patterns_that_match_no_group_are_found():
    plan = process_plan(streams=("*/*", "ledger/*", "ledger/totals", "legder/*", "ledger/t*", "ledger/x"))
    assert plan.unmatched(["ledger/totals"]) == ["legder", "ledger/x"]
    assert plan.unmatched([]) == ["ledger", "ledger/totals", "legder", "ledger/t*", "ledger/x"]


def test_a_plan_can_be_pickled():
    plan = process_plan(queue_groups=parse_queues("a: 1; *, !b: 2", threads=1), max_memory=1 << 30)

    assert pickle.loads(pickle.dumps(plan)) == plan
    assert plan.threads == 3
    assert plan.serves("b") is False


@override_settings(PGBUS={"QUEUES": "a: 2; b", "THREADS": 4, "PROCESSES": 3, "HEALTH_PORT": 8001, "SHUTDOWN_GRACE": 7})
def test_omitted_options_come_from_the_settings():
    plan = make_plan()

    assert plan.process.queues_text == "a: 2; b: 4"
    assert (plan.processes, plan.health, plan.process.grace) == (3, ("", 8001), 7.0)
    given = make_plan(queues="c", threads=1, processes=1, grace=0.0, health=("127.0.0.1", 1), name="me")
    assert given.process.queues_text == "c: 1"
    assert (given.processes, given.health, given.process.grace, given.name) == (1, ("127.0.0.1", 1), 0.0, "me")
    assert make_plan(reload=True).processes == 1


@pytest.mark.parametrize(
    ("text", "size"),
    [
        ("512M", 512 << 20),
        ("512MB", 512 << 20),
        ("512MiB", 512 << 20),
        ("1.5g", 3 << 29),
        ("2K", 2048),
        ("100B", 100),
        ("536870912", 512 << 20),
    ],
)
def test_sizes_are_parsed(text, size):
    assert argument_types.size(text) == size


@pytest.mark.parametrize(
    ("read", "text", "sentence"),
    [
        (argument_types.size, "nan", "Expected an amount of memory"),
        (argument_types.size, "-1M", "Expected an amount of memory"),
        (argument_types.size, "0", "Expected an amount of memory"),
        (argument_types.size, "infM", "Expected an amount of memory"),
        (argument_types.size, "M", "Expected an amount of memory"),
        (argument_types.size, "12Q", "Expected an amount of memory"),
        (argument_types.seconds, "nan", "not negative"),
        (argument_types.seconds, "inf", "finite"),
        (argument_types.seconds, "-1", "not negative"),
        (argument_types.seconds, "soon", "Expected a duration"),
        (argument_types.seconds, "3.600", "thousands"),
        (argument_types.size, "512", "with a unit"),
        (argument_types.size, "2000000", "with a unit"),
        (argument_types.positive_seconds, "0", "above 0"),
        (argument_types.count, "0", "at least 1"),
        (argument_types.count, "1.5", "Expected a whole number, got"),
        (argument_types.address, "99999", "Expected a port"),
        (argument_types.address, "localhost", "Expected a port"),
        (argument_types.address, "-1", "Expected a port"),
        (argument_types.name, "x" * 64, "1 to 63"),
        (argument_types.name, "", "1 to 63"),
    ],
)
def test_invalid_options_are_refused_with_a_clear_error(read, text, sentence):
    with pytest.raises(ArgumentTypeError, match=sentence):
        read(text)


def test_addresses_are_parsed():
    assert argument_types.address("8001") == ("", 8001)
    assert argument_types.address("127.0.0.1:8001") == ("127.0.0.1", 8001)
    assert argument_types.address("[::1]:8001") == ("::1", 8001)


def test_the_preload_setting_yields_to_the_flag_and_to_the_reloader(settings):
    assert not make_plan().preload
    settings.PGBUS = {"PRELOAD": True}
    assert make_plan().preload
    assert not make_plan(preload=False).preload
    assert not make_plan(reload=True).preload
    with pytest.raises(ValueError, match="--preload"):
        make_plan(preload=True, reload=True)
