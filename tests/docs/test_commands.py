"""
Each `pgbus` command in the core guides does what its page says, in the state that the page describes.

The commands come from the pages, both from code blocks and from the text. A test names its commands with `@commands()`,
and a command that no test names fails `test_every_command_has_a_test`.
"""

from __future__ import annotations

import re
import shlex
import sys
from collections import defaultdict
from contextlib import contextmanager
from datetime import timedelta
from fnmatch import fnmatchcase
from types import ModuleType, SimpleNamespace
from unittest import mock

import pytest
from django.utils import timezone

from django_pgbus import JobNotUnique, pause_queue, publish, set_concurrency_limit
from django_pgbus.events import subscriptions
from django_pgbus.events.handlers import handlers
from django_pgbus.models import Archived, DeadLetter, EntryException, Message, QueueState, Slot, Subscription, Worker
from django_pgbus.runtime.execution import runnable, shortages
from django_pgbus.storage.queues import operation_sql, stacks
from django_pgbus.tasks import registry
from django_pgbus.worker.loops import completer
from tests.schedules.support import empty_registry  # noqa: F401
from tests.storage.releases.deployed import deployed  # noqa: F401
from tests.support import constrained, stored
from tests.support.factories import ElectionFactory, IdleWorkerFactory
from tests.support.failing_writes import failing, recover
from tests.support.pages import FENCED_BLOCK, blocks_of, text_of
from tests.support.queueing import COMMITTED, claim_one
from tests.support.ranges import a_group, a_stream, empty_registries
from tests.support.running import a_worker, run_burst
from tests.support.scenes import let_pass
from tests.support.terminal import Keyboard, document, pgbus
from tests.support.waiting import until

pytestmark = COMMITTED

README = "../README.md"
ADMIN = "guides/admin.md"
TUTORIAL = "tutorial.md"
DEPLOYING = "operations/deploying.md"
EVENTS = "guides/events.md"
FAILURES = "guides/failures.md"
JOB_CONTROL = "guides/job-control.md"
LIMITS = "guides/uniqueness-and-limits.md"
MONITORING = "guides/monitoring.md"
PRIVACY = "operations/data-and-privacy.md"
STREAMS = "guides/streams.md"
STUCK_JOBS = "guides/stuck-jobs.md"
TASKS = "guides/tasks.md"
WORKERS = "guides/workers.md"
CORE_PAGES = [
    README,
    TUTORIAL,
    ADMIN,
    DEPLOYING,
    EVENTS,
    FAILURES,
    JOB_CONTROL,
    LIMITS,
    MONITORING,
    PRIVACY,
    STREAMS,
    STUCK_JOBS,
    TASKS,
    WORKERS,
]

# The tasks that the pages mention, but do not show.
SHOP_TASKS = """
from django_pgbus import ensures_uniqueness, limits_concurrency, task

expired_cards = set()


@task(max_attempts=1)
def charge(card):
    if card in expired_cards:
        raise ValueError("The card has expired.")


@limits_concurrency(to=1, key=lambda order: f"order-{order}")
@task
def import_order(order): ...


@limits_concurrency(to=6, key="llm", share_by=lambda customer: customer, each=1)
@task
def summarize(customer): ...


@ensures_uniqueness(key=lambda token: f"account-{token}")
@task(sensitive=("token",))
def sync_account(token): ...
"""

# --- Finding and running the commands -----------------------------------------------------------------

CODE_SPAN = re.compile(r"`([^`]+)`")
# The arguments end where the shell takes over, as in `pgbus status > /dev/null` or `pgbus cancel 7  # discards`.
COMMAND = re.compile(r"(?:^|^\$ |manage\.py |django-admin )pgbus ([a-z].*?)(?: +[#>|&].*)?$")

patterns_by_page = defaultdict(list)


def commands_in(text):
    """Return the arguments of each distinct `pgbus` command in a page's text."""
    blocks = "\n".join(FENCED_BLOCK.findall(text))
    block_lines = blocks.replace("\\\n", " ").splitlines()
    spans = CODE_SPAN.findall(FENCED_BLOCK.sub("", text))
    matches = (COMMAND.search(" ".join(code.split())) for code in block_lines + spans)
    return sorted({match[1] for match in matches if match})


def matching(page, pattern):
    return [command for command in commands_in(text_of(page)) if fnmatchcase(command, pattern)]


def commands(page, *patterns):
    """Run the test once for each of the page's commands that matches a pattern, in which `*` stands for any text."""
    return commands_of({page: patterns})


def commands_of(patterns_of_pages):
    """Like `commands()`, for a test that several pages share."""
    cases = []
    for page, patterns in patterns_of_pages.items():
        assert page in CORE_PAGES
        patterns_by_page[page] += patterns
        for pattern in patterns:
            # Without a case, pytest would drop or skip the test.
            cases += matching(page, pattern) or [pytest.param(None, id=f"{page} has lost {pattern}")]
    return pytest.mark.parametrize("command", cases, indirect=True)


@pytest.fixture
def command(request):
    assert request.param, "No command on the page matches this test's pattern."
    return request.param


def run(command, placeholders=None, code=0):
    """
    Run a command at a terminal, answer its question with yes, and return its output.

    `placeholders` replaces the words that a reader would replace, such as {"JOB_ID": 7}.
    """
    placeholders = placeholders or {}
    arguments = [placeholders.get(word, word) for word in shlex.split(command)]
    with mock.patch("sys.stdin", Keyboard("y\n")):
        ran = pgbus(*arguments)
    assert ran.code == code, ran
    return ran.out + ran.err


def test_commands_are_found_in_blocks_and_in_the_text():
    text = (
        "pgbus has `pgbus_doctor`, `pgbus.E001` and `manage.py pgbus`. Run `pgbus show\n1` or `manage.py pgbus locks`.\n"
        "```console\n$ python manage.py pgbus retry \\\n  2  # again\n* * * * * ./manage.py pgbus status > /dev/null\n```\n"
    )
    assert commands_in(text) == ["locks", "retry 2", "show 1", "status"]


@pytest.mark.parametrize("page", CORE_PAGES)
def test_every_command_has_a_test(page):
    patterns = patterns_by_page[page]
    tested = {command for pattern in patterns for command in matching(page, pattern)}
    assert set(commands_in(text_of(page))) == tested, "Add a test with @commands() for each new command."
    assert [pattern for pattern in patterns if not matching(page, pattern)] == [], "The page has lost these commands."


# --- The state that the pages describe ----------------------------------------------------------------


@pytest.fixture
def load(monkeypatch):
    """Return a function that runs source code as the module with a given path. No other handler or stream is declared."""
    Subscription.objects.all().delete()  # those of the example project

    def load_module(path, source):
        package, _, _ = path.partition(".")
        if package not in sys.modules:
            monkeypatch.setitem(sys.modules, package, ModuleType(package))
        module = ModuleType(path)
        monkeypatch.setitem(sys.modules, path, module)
        exec(source, vars(module))
        subscriptions.declare()
        return module

    rules = {option: dict(rules_by_task) for option, rules_by_task in registry.task_rules.items()}
    with (
        mock.patch.dict(handlers, clear=True),
        mock.patch.dict(registry.task_modules),
        mock.patch.dict(registry.task_rules, rules, clear=True),
        # The example project has some of the same paths.
        mock.patch.dict(runnable._runnables_by_kind_and_path, clear=True),
        empty_registries(),
    ):
        yield load_module


def first_example(page, mark="run"):
    return next(block.text for block in blocks_of(page) if block.mark == mark)


@pytest.fixture
def shop(load):
    return load("shop.tasks", SHOP_TASKS)


@pytest.fixture
def dead_letter(shop):
    """Return the id of a job of `charge` that has failed. Its cause has been fixed since."""
    shop.expired_cards.add(42)
    job_id = constrained.enqueue(shop.charge, 42)
    run_burst()
    shop.expired_cards.clear()
    IdleWorkerFactory()
    return job_id


@pytest.fixture
def stuck_key(shop):
    """One job has held the only slot of order-4711 for over an hour, and three are parked."""
    holder = constrained.enqueue(shop.import_order, 4711)
    constrained.run()
    parked = [constrained.enqueue(shop.import_order, 4711) for _ in range(3)]
    let_pass(timedelta(minutes=73))
    Message.objects.update(leased_until=timezone.now() + timedelta(hours=1))
    Slot.objects.update(leased_until=timezone.now() + timedelta(hours=1))
    IdleWorkerFactory()
    assert constrained.parked() == parked
    return SimpleNamespace(holder=holder, parked=parked)


@pytest.fixture
def shares(shop):
    """Return the ids of each customer's six jobs. The first holds a slot, and the others are parked."""
    return {
        customer: [constrained.enqueue(shop.summarize, customer) for _ in range(6)]
        for customer in ("Nordic AS", "Nordic")
    }


def set_status(entry):
    if entry.payload in failing_payloads:
        raise LookupError("The order is missing.")
    handled_payloads.append(entry.payload)


failing_payloads = set()
handled_payloads = []


@contextmanager
def blocked_key(stream, group):
    """Run a worker whose group has an entry that waits for a retry, and one that waits behind it. The cause is fixed."""
    failing_payloads.add("paid")
    handled_payloads.clear()
    a_stream(stream).append_many(["paid", "refunded"])
    a_group(set_status, stream=stream, group=group, key="order-7", backoff=3600)
    with a_worker(streams=("*",)):
        until(lambda: EntryException.objects.count() == 2)
        failing_payloads.clear()
        yield


# --- Tutorial -----------------------------------------------------------------------------------------


@commands(TUTORIAL, "show 3")
def test_tutorial_shows_the_error_and_the_arguments(load, command):
    letters = load("letters.tasks", first_example(TUTORIAL, "file: letters/tasks.py"))
    job_id = constrained.enqueue(letters.post, "Bob")
    with a_worker():
        until(DeadLetter.objects.exists)
    output = run(command, {"3": job_id})
    assert "ConnectionError: no post office for Bob" in output
    assert re.search("""['"]Bob['"]""", output)


# --- Admin and command line ---------------------------------------------------------------------------


@commands(ADMIN, "enqueue *")
def test_a_job_is_enqueued(shop, command):
    run(command)
    run_burst()
    assert Archived.objects.get(task="shop.tasks.charge").outcome == "succeeded"


@commands_of({ADMIN: ["status", "errors", "show 129"], MONITORING: ["status"]})
def test_a_failure_is_shown(dead_letter, command):
    output = run(command, {"129": dead_letter})
    assert "charge" in output
    assert "ValueError" in output


@commands(ADMIN, "retry 129", "retry --task *")
def test_a_dead_letter_is_retried(dead_letter, command):
    run(command, {"129": dead_letter})
    run_burst()
    assert Archived.objects.get(id=dead_letter).outcome == "succeeded"


@commands(ADMIN, "cancel --share *")
def test_the_jobs_of_one_share_are_cancelled(shares, command):
    run(command)
    assert sorted(Archived.objects.values_list("id", flat=True)) == shares["Nordic AS"]


@commands(ADMIN, "rerun --task *")
def test_a_finished_job_runs_again(shop, command):
    shop.charge.enqueue(42)
    run_burst()
    run(command)
    run_burst()
    assert Archived.objects.filter(task="shop.tasks.charge", outcome="succeeded").count() == 2


# --- Data and privacy -----------------------------------------------------------------------------------


@commands(PRIVACY, "locks --json")
def test_a_secret_key_is_released_by_its_reference(shop, command):
    shop.sync_account.enqueue("s3cr3t-t0ken")
    output = run(command)
    assert "s3cr3t-t0ken" not in output
    reference = re.search(r'"(masked:.+?)"', output)[1]
    run("release KEY", {"KEY": reference})
    shop.sync_account.enqueue("s3cr3t-t0ken")


# --- Deploying ------------------------------------------------------------------------------------------


@pytest.mark.django_db  # The changes that `deployed` makes to the database must be rolled back.
@commands(DEPLOYING, "status --check")
def test_the_check_fails_until_a_rename_is_remedied(deployed, command):  # noqa: F811
    handler = "@subscribe('orders.created')\ndef {}(event): ...\n"
    stored.stop_workers(deployed.deploy(handler.format("audit")))
    publish("orders.created")
    worker = deployed.start(handler.format("log"))
    assert "yard.tasks.log" in run(command, code=1)
    stored.stop_workers(worker)
    deployed.start(handler.format("log") + "audit = log\n")
    Worker.objects.all().delete()  # Those rows serve no queue, which would also fail the check.
    ElectionFactory(worker=IdleWorkerFactory(queues="*: 1; @*: 1").id)
    run(command)


# --- Events -------------------------------------------------------------------------------------------


@commands(EVENTS, "rerun JOB_ID", "rerun --task *")
def test_one_handler_handles_an_event_again(load, capsys, command):
    load("shop.handlers", first_example(EVENTS))
    publish("orders.created", {"order": 42})
    run_burst("@*", threads=1)  # The output of two threads could interleave.
    reserved, audited = sorted(capsys.readouterr().out.splitlines())
    assert reserved == "Reserving 42"

    run(command, {"JOB_ID": Archived.objects.get(queue="@audit").id})
    run_burst("@*")
    assert capsys.readouterr().out.splitlines() == [audited]


@commands(EVENTS, "show")
def test_a_skipped_copy_names_the_job_that_handled_the_event(load, command):
    load("shop.handlers", first_example(EVENTS))
    for _ in range(2):
        publish("orders.paid", {}, event_id="order-42-paid")
        run_burst("@*")
    handled, skipped = Archived.objects.order_by("id")
    assert re.search(rf"Handled by job\W+{handled.id}\b", run(f"{command} {skipped.id}"))


# --- Failures -------------------------------------------------------------------------------------------


@commands(FAILURES, "show")
def test_the_stack_of_a_long_job_is_shown(shop, command):
    job_id = constrained.enqueue(shop.charge, 42)
    frame = stacks.Frame(file="shop/gateway.py", line=7, function="wait_for_bank", in_project=True)
    stacks.store({claim_one(): [frame]}, "w")  # as the heartbeat does after one lease
    assert "wait_for_bank" in run(f"{command} {job_id}")


@commands(FAILURES, "status")
def test_delayed_writes_are_reported(shop, monkeypatch, command):
    monkeypatch.setattr(shortages, "LASTING_SECONDS", 0.0)
    monkeypatch.setattr(shortages, "delay_after", lambda retry_number: 0.0)
    monkeypatch.setattr(completer, "MAX_WRITE_RETRIES", 1)
    shop.charge.enqueue(42)
    with failing("INSERT ON pgbus_archive", condition="true"), a_worker(beat=0.1):
        until(lambda: "Finished work cannot be stored" in run(command))
        recover()
        until(Archived.objects.exists)


# --- Job control --------------------------------------------------------------------------------------


@commands(JOB_CONTROL, "show 17 *", "show")
def test_the_log_of_a_job_is_shown(load, command):
    shop = load("shop.tasks", first_example(JOB_CONTROL))
    job_id = constrained.enqueue(shop.export_orders, [1, 2, 3])
    run_burst()
    shop.logger.setLevel("NOTSET")
    if command == "show":  # The text tells the reader to pass the id.
        command = "show 17"
    assert "Exporting order 3" in run(command, {"17": job_id})


@commands(JOB_CONTROL, "pause")
def test_a_pause_is_shortened(command):
    now = timezone.now()
    pause_queue("default", until=now + timedelta(days=1))
    run(f"{command} default --until 10m")
    assert now < QueueState.objects.get(queue="default").paused_until < now + timedelta(hours=1)


# --- Monitoring ---------------------------------------------------------------------------------------


@commands(MONITORING, "status --check*")
def test_the_check_fails_until_the_repair(dead_letter, command):
    assert "ValueError" in run(command, code=1)
    run(f"cancel {dead_letter}")
    run(command)


@commands(MONITORING, "status --check --ignore-dead-older-than *")
def test_the_check_ignores_an_old_dead_letter(dead_letter, command):
    DeadLetter.objects.update(died_at=timezone.now() - timedelta(days=2))
    run("status --check", code=1)
    run(command)


# --- Streams ------------------------------------------------------------------------------------------


@commands_of({STREAMS: ["status"], STUCK_JOBS: ["status"]})
def test_a_blocked_group_is_shown(load, command):
    with blocked_key("payments", "status"):
        until(lambda: "blocked by entry" in run(command))


@commands(STUCK_JOBS, "errors --stream *")
def test_the_error_of_an_entry_is_shown(load, command):
    with blocked_key("payments", "status"):
        assert "The order is missing." in run(command)


@commands(STUCK_JOBS, "retry --stream payments/*")
def test_a_retry_unblocks_a_key(load, command):
    with blocked_key("payments", "status"):
        run(command)
        until(lambda: handled_payloads == ["paid", "refunded"])


@commands(STUCK_JOBS, "cancel --stream *")
def test_a_discard_unblocks_a_key(load, command):
    with blocked_key("payments", "status"):
        run(command)
        until(lambda: handled_payloads == ["refunded"])


# --- Stuck jobs, uniqueness and limits ----------------------------------------------------------------


@commands(STUCK_JOBS, "status")
def test_a_stuck_key_is_reported(stuck_key, command):
    output = run(command)
    assert "DEGRADED" in output
    assert "order-4711" in output


@commands(STUCK_JOBS, "jobs --search 4711")
def test_jobs_are_found_by_an_argument(shop, command):
    job_ids = {constrained.enqueue(shop.import_order, order) for order in (4711, 14711)}
    shop.import_order.enqueue(12)
    assert {job["id"] for job in document(*shlex.split(command))["jobs"]} == job_ids


@commands_of({LIMITS: ["show"], STUCK_JOBS: ["show"]})
def test_a_parked_job_names_its_key_and_holder(stuck_key, command):
    output = run(f"{command} {stuck_key.parked[0]}")
    assert "order-4711" in output
    assert re.search(rf"\b{stuck_key.holder}\b", output)


@commands(STUCK_JOBS, "retry --stream ledger/*")
def test_a_retrying_entry_runs_at_once(load, command):
    with blocked_key("ledger", "balances"):
        run(command)
        until(lambda: handled_payloads == ["paid", "refunded"])


@commands(STUCK_JOBS, "locks --search 4711", "show 130")
def test_the_holder_of_a_stuck_key_is_shown(stuck_key, command):
    output = run(command, {"130": stuck_key.holder})
    assert "shop.tasks.import_order" in output
    assert re.search(rf"\b{stuck_key.holder}\b", output)


@commands(STUCK_JOBS, "release order-4711")
def test_a_release_passes_the_slot_on(stuck_key, command):
    run(command)
    assert list(constrained.slots()) == stuck_key.parked[:1]


@commands(STUCK_JOBS, "release order-4711 --discard-parked")
def test_a_discard_cancels_the_parked_jobs(stuck_key, command):
    run(command)
    assert sorted(Archived.objects.filter(outcome="discarded").values_list("id", flat=True)) == stuck_key.parked
    assert list(constrained.slots()) == [stuck_key.holder]


@commands(STUCK_JOBS, "limit * 2")
def test_a_higher_limit_starts_a_parked_job(stuck_key, command):
    run(command)
    assert sorted(constrained.slots()) == [stuck_key.holder, stuck_key.parked[0]]


@commands(STUCK_JOBS, "limit * restore")
def test_the_declared_limit_is_restored(shop, stuck_key, command):
    run("limit concurrency order-4711 5")
    run(command)
    job_id = constrained.enqueue(shop.import_order, 4711)
    assert constrained.parked() == [job_id]


@commands(STUCK_JOBS, "pause --key llm --share *")
def test_a_paused_share_gets_no_slot(shares, command):
    run(command)
    run_burst()
    assert constrained.parked() == shares["Nordic AS"][1:]


@commands(STUCK_JOBS, "resume --key llm --share *")
def test_a_resumed_share_runs_again(shares, command):
    set_concurrency_limit("llm", 0, share="Nordic AS")
    run_burst()
    run(command)
    run_burst()
    assert Archived.objects.filter(outcome="succeeded").count() == 12


@commands(STUCK_JOBS, "limit concurrency llm 5 --share *")
def test_one_share_gets_a_higher_cap(shares, command):
    run(command)
    assert sorted(constrained.slots()) == [*shares["Nordic AS"][:5], shares["Nordic"][0]]


@commands(STUCK_JOBS, "locks")
def test_a_paused_share_without_jobs_is_listed(shares, command):
    set_concurrency_limit("llm", 0, share="Nordic AS")
    run('cancel --share "Nordic AS"')
    run_burst()
    assert not Message.objects.exists()
    assert "Nordic AS" in run(command)


@commands(STUCK_JOBS, "cancel 130 --force")
def test_the_holder_is_cancelled_by_force(stuck_key, command):
    run(command, {"130": stuck_key.holder})
    assert operation_sql.CANCEL_REQUESTS.row(ids=[stuck_key.holder]).interrupt_requested


@commands(STUCK_JOBS, "release KEY")
def test_a_released_uniqueness_key_admits_a_duplicate(command):
    constrained.unique.enqueue("report")
    with pytest.raises(JobNotUnique) as refusal:
        constrained.unique.enqueue("report")
    run(command, {"KEY": refusal.value.key})
    constrained.unique.enqueue("report")


@commands_of({EVENTS: ["jobs --search"], STUCK_JOBS: ["jobs --search"]})
def test_a_job_is_found_by_its_argument_or_event_id(load, shop, command):
    load("shop.handlers", first_example(EVENTS))
    shop.import_order.enqueue(4711)
    publish("orders.paid", {}, event_id="order-42-paid")
    for text in ("4711", "order-42-paid"):
        assert len(document(*shlex.split(command), text)["jobs"]) == 1


@commands(LIMITS, "locks")
def test_each_key_is_listed_with_its_holder(stuck_key, command):
    unique_holder = constrained.enqueue(constrained.unique, "report")
    output = run(command)
    assert re.search(rf"order-4711 .*\b{stuck_key.holder}\b", output)
    assert re.search(rf"report .*\b{unique_holder}\b", output)
