"""How Celery's settings and the options of `celery worker` configure `runworker`."""

from __future__ import annotations

import logging
from types import SimpleNamespace

import pytest
from celery.bin.worker import worker
from celery.concurrency.thread import TaskPool
from celery.utils import nodenames
from django.core.exceptions import ImproperlyConfigured
from django.core.management.base import BaseCommand, CommandError

from django_pgbus.contrib.celery import planning
from django_pgbus.contrib.celery.lookup import node_name
from django_pgbus.management import argument_types, celery_options
from django_pgbus.management.commands import runworker
from django_pgbus.worker import config
from tests.contrib.celery.conftest import PGBUS
from tests.contrib.celery.tasks import add


@pytest.fixture(autouse=True)
def six_cpus(monkeypatch):
    for module in (config, planning, argument_types):
        monkeypatch.setattr(module, "usable_cpus", lambda: 6)


def sizes(plan):
    """Return the threads and children of each process's only queue group."""
    return [tuple(plan.of_process(number).pool_sizes) for number in range(plan.processes)]


@pytest.mark.parametrize(
    ("conf", "options", "expected"),
    [
        ({}, "", [(10, 6)]),
        ({"worker_concurrency": "auto"}, "", [(10, 6)]),
        ({"worker_concurrency": 3}, "-c auto", [(6, 6)]),
        ({"worker_concurrency": 3}, "-c 0 -P prefork", [(10, 3)]),
        ({"worker_concurrency": 3}, "--pool=solo -c 4", [(1, 1)]),
        ({"worker_concurrency": 0}, "--processes=2", [(10, 3), (10, 3)]),
        ({"worker_concurrency": "3"}, "--processes=2", [(10, 2), (10, 1)]),
        ({"worker_concurrency": 1}, "--processes=2", [(10, 1), (10, 1)]),
        ({"worker_concurrency": 3}, "--threads=5", [(5, 5)]),
        ({"worker_concurrency": 3}, "--queues=a:4", [(4, 4)]),
        ({"worker_concurrency": 3}, "-c 5 --processes=2", [(3, 3), (2, 2)]),
        ({"worker_concurrency": 3, "worker_pool": "solo"}, "", [(10, 1)]),
        ({"worker_concurrency": 3, "worker_pool": "gevent"}, "--pool=process", [(10, 3)]),
    ],
)
def test_the_number_of_children(planned, celery_conf, conf, options, expected):
    celery_conf(**conf)
    plan = planned(*options.split())
    assert (sizes(plan), plan.process.prestarts_children, add.name in plan.process.process_tasks) == (
        expected,
        True,
        True,
    )


def test_the_threads_setting_yields_only_to_an_option(planned, celery_conf, settings):
    celery_conf(worker_concurrency=3)
    settings.PGBUS = PGBUS | {"THREADS": 10}
    assert (sizes(planned()), sizes(planned("-c", "2"))) == ([(10, 10)], [(2, 2)])


@pytest.mark.parametrize(
    ("pool", "options"),
    [
        ("threads", ""),
        ("eventlet", ""),
        ("celery.concurrency.gevent:TaskPool", ""),
        ("celery.concurrency.thread.TaskPool", ""),
        (TaskPool, ""),
        ("prefork", "--pool=thread"),
        ("prefork", "-P threads"),
        ("prefork", "--reload"),
    ],
)
def test_tasks_on_threads_need_no_children(planned, celery_conf, pool, options):
    celery_conf(worker_pool=pool, worker_max_tasks_per_child=5)
    plan = planned(*options.split()).process
    assert (plan.threads, plan.prestarts_children, plan.of_child.max_jobs) == (10, False, None)
    assert add.name not in plan.process_tasks


@pytest.mark.parametrize(
    ("pgbus", "options", "platform", "expected"),
    [
        ({}, "", "linux", True),
        ({}, "", "darwin", False),
        ({}, "--no-preload", "linux", False),
        ({}, "--pool=thread", "linux", False),
        ({}, "--reload", "linux", False),
        ({}, "--events", "linux", False),
        ({"PRELOAD": False}, "", "linux", False),
        ({"PRELOAD": ""}, "", "linux", True),
        ({"POOL_START_METHOD": "spawn"}, "", "linux", False),
        ({"POOL_START_METHOD": "spawn", "PRELOAD": True}, "", "linux", True),
        ({"CELERY_APP": None}, "--pool=process", "linux", False),
    ],
)
def test_a_project_with_forked_tasks_is_preloaded(planned, settings, monkeypatch, pgbus, options, platform, expected):
    settings.PGBUS = PGBUS | pgbus
    monkeypatch.setattr(config, "sys", SimpleNamespace(platform=platform))
    assert planned(*options.split()).preload is expected


def test_a_worker_for_events_starts_no_children(planned):
    assert not planned("--events").process.prestarts_children


def test_celerys_limits_apply_only_to_children(planned, celery_conf):
    celery_conf(worker_max_tasks_per_child=5, worker_max_memory_per_child=2048)
    plan = planned().process
    assert (plan.max_jobs, plan.max_memory) == (None, None)
    assert (plan.of_child.max_jobs, plan.of_child.max_memory) == (5, 2 << 20)
    child = planned("--max-jobs=7", "--max-memory=1G").process.of_child
    assert (child.max_jobs, child.max_memory) == (7, 1 << 30)


@pytest.mark.parametrize("value", [-1, "many", [2]])
def test_an_invalid_setting_is_refused(celery_conf, value):
    celery_conf(worker_concurrency=value)
    with pytest.raises(ImproperlyConfigured, match="worker_concurrency"):
        config.make_plan()


def test_the_queues_of_q_have_celerys_names_and_one_rank(planned):
    (group,) = planned("-Q", "mail, build:default,mail").process.queue_groups
    assert [group.rank(name) for name in ("mail", "build%3Adefault", "celery")] == [0, 0, None]


@pytest.mark.parametrize(
    "options",
    ["-Q a --queues b", "-Q ,", "-c 2 --threads 2", "-c 2 --queues a:3", "-c 2 --queues a;b", "-c 1 --processes 2"],
)
def test_contradictory_options_are_refused(planned, options):
    with pytest.raises(CommandError):
        planned(*options.split())


def test_the_error_for_an_invalid_setting_names_it(settings):
    settings.PGBUS = PGBUS | {"THREADS": "auto"}
    with pytest.raises(TypeError, match="THREADS"):
        config.make_plan()
    settings.PGBUS = PGBUS


def test_celerys_thread_pool_has_celerys_size(planned, celery_conf):
    celery_conf(worker_concurrency=3)
    assert [planned(*line.split()).process.threads for line in ("-Pthreads", "-Pthreads -c2", "-Pthread")] == [3, 2, 10]


def test_an_existing_command_line_works(planned, celery_conf, caplog):
    celery_conf(worker_max_tasks_per_child=9)
    line = "-l warning -E -Ofair -Q a --without-gossip --prefetch-multiplier 1 --max-tasks-per-child=5"
    plan = planned(*line.split(), "--max-memory-per-child", "2048").process
    assert (plan.log_level, plan.log_level_option) == (logging.WARNING, logging.WARNING)
    assert (plan.max_jobs, plan.max_memory, plan.of_child.max_jobs, plan.of_child.max_memory) == (
        None,
        None,
        5,
        2 << 20,
    )
    [logged] = [message for message in caplog.messages if "--" in message]
    assert all(option in logged for option in ("-E", "-O", "--without-gossip", "--prefetch-multiplier"))
    assert planned("--max-tasks-per-child=0").process.of_child.max_jobs is None


@pytest.mark.parametrize("given", ["mail@%h", "%n.%d", "mail@", "@box", "w%i%I@%h", "celery@" + "x" * 63])
def test_a_node_has_the_name_that_celery_gives_it(planned, monkeypatch, given):
    for module in (celery_options.socket, nodenames):
        monkeypatch.setattr(module, "gethostname", lambda: "web.example.org")
    assert node_name(planned("-n", given).name) == nodenames.host_format(nodenames.default_nodename(given))


@pytest.mark.parametrize(
    ("options", "named"),
    [
        ("--autoscale=8,2 -B", "(?s)-c .*CELERY_BEAT"),
        ("-A proj", "CELERY_APP"),
        ("--time-limit 60", "CELERY_TASK_TIME_LIMIT"),
        ("-P gevent", "--pool=threads"),
        ("-l info --events", "-E"),
        ("-P prefork --events", "-E"),
        ("-l loud", "INFO"),
        ("-n %x", "%h"),
        ("-n a --name b", "--name"),
        ("--max-memory-per-child 1G", "1G"),
        ("--unheard-of", "--unheard-of"),
    ],
)
def test_a_refused_option_names_what_to_use(planned, options, named):
    with pytest.raises(CommandError, match=named):
        planned(*options.split())


@pytest.mark.parametrize(
    ("line", "warns"),
    [
        ("--queues=a,b -l info", True),
        ("--queues=shard:2 -P prefork", True),
        ("--queues=a -l info", False),
        ("--queues=a,b", False),
    ],
)
def test_a_celery_command_line_learns_that_queues_has_another_meaning(planned, caplog, line, warns):
    assert not planned(*line.split()).process.queue_groups[0].takes_turns
    assert any("-Q" in message for message in caplog.messages) is warns


def outcome(parser, *arguments):
    """Return the parsed options and the unknown arguments, or None if the parser refuses them."""
    try:
        return parser.parse_known_args(arguments)
    except CommandError:
        return None


def test_no_option_of_celerys_worker_is_unknown():
    parser = runworker.Command().create_parser("", "runworker")
    flags = [flag for option in worker.params for flag in option.opts]
    assert [flag for flag in flags if (found := outcome(parser, flag)) and found[1]] == []


@pytest.mark.parametrize("line", ["--max-t 5", "--max-mem=1G", "--w a", "--po thread", "--pre", "--hea 1", "--con 2"])
def test_celerys_options_leave_abbreviations_alone(line):
    command = runworker.Command()
    own = BaseCommand.create_parser(command, "", "runworker").parse_args(line.split())
    assert vars(own).items() <= vars(command.create_parser("", "runworker").parse_args(line.split())).items()
