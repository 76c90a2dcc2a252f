"""Capturing, storing and purging what jobs log."""

from __future__ import annotations

import asyncio
import copy
import gc
import io
import json
import logging
import sys
import threading
import weakref
from concurrent.futures import ThreadPoolExecutor
from logging.handlers import MemoryHandler, QueueHandler, QueueListener
from queue import Queue
from unittest import mock

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse
from django.utils.log import RequireDebugTrue

from django_pgbus import conf, signals, task
from django_pgbus.compat import InvalidTask
from django_pgbus.exceptions import TaskTimeout
from django_pgbus.models import StoredLog
from django_pgbus.runtime.joblogs import buffer, capturing, storing, sweeps
from django_pgbus.runtime.joblogs.reading import logs_of
from django_pgbus.storage.queues.message import current_job
from django_pgbus.tasks.scrubbing import Scrubber
from django_pgbus.testing import run_enqueued
from tests.support.job_logs import messages
from tests.support.queueing import COMMITTED, claim_one, complete, dead_letter, fail, put
from tests.support.running import a_worker, run_burst
from tests.support.sessions import execute
from tests.support.waiting import TIMEOUT_SECONDS, until

pytestmark = pytest.mark.django_db

logger = logging.getLogger("shop.quiet")
logger.propagate = False
logger.setLevel(logging.INFO)
may_finish = threading.Event()
actions = []
SECRET = "QZXJ-QZXJ-QZXJ-QZXJ-QZXJ"


def log_from_threads(name):
    thread = threading.Thread(target=logger.info, args=(f"{name} thread",))
    thread.start()
    thread.join()
    with ThreadPoolExecutor(1) as pool:
        pool.submit(logger.info, f"{name} pool")


@task(max_attempts=1)
def says(fails):
    logger.debug("below the level")
    logger.info("hello %s", "there")
    assert not fails


@task(keep_log="always", sensitive=["token"], max_attempts=1)
def acts(token):
    actions.pop()()


@task(keep_log="always")
def uses_threads(name):
    log_from_threads(name)


@task(keep_log="always")
async def awaits(name):
    logger.info(name)
    await asyncio.to_thread(logger.info, f"{name} thread")


@task(transactional=True, max_attempts=1)
def hangs(fails):
    logger.info("waiting")
    assert may_finish.wait(TIMEOUT_SECONDS)
    logger.info("done")
    assert not fails


def run(action):
    actions.append(action)
    job = acts.enqueue(SECRET)
    run_enqueued(raise_failures=False)
    job.refresh()
    return job


def store(job):
    capturing.RunLog(buffer.Buffer("always")).attach_to(job)
    capturing.log_of(job).add("text")
    storing.write({job: capturing.latest(job)})


@pytest.mark.parametrize(("keep", "kept"), [("failed", [0, 1]), ("always", [1, 1]), ("never", [0, 0])])
def test_the_setting_chooses_the_attempts_and_the_option_overrides_it(settings, keep, kept):
    settings.PGBUS = {"KEEP_LOG": keep}
    jobs = [says.enqueue(fails=False), says.enqueue(fails=True)]
    assert messages(run(lambda: logger.info("own"))) == [["own"]]
    assert [messages(job) for job in jobs] == [[["hello there"]] * count for count in kept]


def test_other_choices_are_refused():
    assert list(conf.problems({"KEEP_LOG": True}))
    with pytest.raises(InvalidTask):
        task(keep_log=True)(says.func)


def test_a_quick_success_costs_no_statement():
    says.enqueue(fails=False)
    with CaptureQueriesContext(connection) as queries:
        assert run_enqueued()
    assert not [query for query in queries if "pgbus_job_logs" in query["sql"]]


def test_the_last_resort_and_the_projects_factory_still_work(monkeypatch, capsys):
    capturing.install()
    ours = logging.getLogRecordFactory()
    logging.setLogRecordFactory(theirs := mock.Mock(wraps=ours))
    with monkeypatch.context() as patch:
        patch.setattr(logging.root, "handlers", [])
        patch.setattr(logger, "handlers", [])
        try:
            assert messages(run(lambda: logger.warning("alone"))) == [["alone"]]
        finally:
            logging.setLogRecordFactory(ours)
        assert not logging.root.handlers  # Otherwise basicConfig() would do nothing.
    assert theirs.called
    assert "alone\n" in capsys.readouterr().err


def test_a_message_is_stored_as_the_projects_filter_has_redacted_it(monkeypatch):
    handler = logging.StreamHandler(io.StringIO())
    handler.addFilter(lambda record: setattr(record, "args", ("hidden",)) or True)
    monkeypatch.setattr(logger, "handlers", [handler])
    assert messages(run(lambda: [logger.info("card %s", number) for number in (41, 42)])) == [["card hidden"] * 2]


@pytest.fixture
def handler(monkeypatch):
    """Return a handler that `logged()` makes the logger's only one."""
    monkeypatch.setattr(logger, "filters", [])
    return logging.StreamHandler(io.StringIO())


def logged(*handlers, action=lambda: (logger.info("card %s", "VISA"), logger.error('"done"'))):
    with mock.patch.object(logger, "handlers", list(handlers)):
        return next(iter(messages(run(action))), [])


def drops_cards(record):
    return "VISA" not in record.getMessage()


def redacts_a_copy(record):
    record = copy.copy(record)
    record.msg, record.args = record.getMessage().replace("VISA", "hidden"), ()
    return record


class RedactingFormatter(logging.Formatter):
    def format(self, record):
        return super().format(record).replace("VISA", "hidden")


class JsonFormatter(logging.Formatter):
    def format(self, record):
        return json.dumps({"message": record.getMessage()})


@pytest.mark.parametrize("on_logger", [False, True])
def test_a_dropped_record_is_not_stored_and_the_filter_runs_once(handler, on_logger):
    seen = []
    (logger if on_logger else handler).addFilter(lambda record: seen.append(record) or drops_cards(record))
    assert logged(handler) == ['"done"']
    assert (len(seen), handler.stream.getvalue()) == (2, '"done"\n')


@pytest.mark.skipif(sys.version_info < (3, 12), reason="Filters cannot return a record.")
@pytest.mark.parametrize("on_logger", [False, True])
def test_a_filter_that_is_added_later_can_redact_a_copy(handler, on_logger):
    owner = logger if on_logger else handler
    owner.addFilter(logging.Filter())
    assert logged(handler) == ["card VISA", '"done"']
    owner.addFilter(redacts_a_copy)
    assert logged(handler) == ["card hidden", '"done"']


@pytest.mark.parametrize("order", [1, -1])
def test_a_formatters_redaction_wins_over_other_handlers(handler, order):
    handler.setFormatter(RedactingFormatter())
    assert logged(*[handler, logging.StreamHandler(io.StringIO())][::order]) == ["card hidden", '"done"']


def test_a_formatter_redacts_a_logged_traceback(handler):
    handler.setFormatter(RedactingFormatter())
    logged(handler, action=lambda: logger.info("caught", exc_info=ValueError("VISA")))
    assert StoredLog.objects.get().head.endswith("ValueError: hidden")


def test_a_record_below_the_level_of_a_redacting_handler_needs_another_handler(handler):
    handler.setFormatter(RedactingFormatter())
    handler.setLevel(logging.ERROR)
    assert logged(handler) == ['"done"']
    assert logged(handler, logging.StreamHandler(io.StringIO())) == ["card VISA", '"done"']


def test_a_layout_changes_nothing(handler):
    handler.setFormatter(JsonFormatter())
    assert logged(handler) == ["card VISA", '"done"']


def test_a_layout_that_shortens_the_message_applies(handler):
    handler.setFormatter(logging.Formatter("%(message).6s"))
    assert logged(handler) == ["card V", '"done"']


@pytest.mark.parametrize("reason", ["level", "filter", "null"])
def test_a_record_that_no_handler_accepts_is_neither_formatted_nor_stored(handler, reason):
    if reason == "level":
        handler.setLevel(logging.WARNING)
    elif reason == "filter":
        handler.addFilter(RequireDebugTrue())
    else:
        handler = logging.NullHandler()
    value = mock.MagicMock()
    assert logged(handler, action=lambda: logger.info("%s", value)) == []
    assert not value.__str__.called


class RedactingHandler(logging.StreamHandler):
    def emit(self, record):
        self.stream.write(self.format(record).replace("VISA", "hidden"))


def test_a_handler_that_may_redact_unseen_needs_another_handler(handler):
    unknown = [RedactingHandler(io.StringIO()), QueueHandler(Queue())]
    assert logged(*unknown) == []
    assert logged(*unknown, handler) == ["card VISA", '"done"']


@pytest.mark.parametrize(("level", "notes"), [(logging.INFO, 0), (logging.ERROR, 1), (logging.CRITICAL, 1)])
def test_the_jobs_page_names_a_handler_that_kept_lines_from_being_stored(handler, admin_client, level, notes):
    handler.setLevel(level)
    logged(RedactingHandler(io.StringIO()), handler)
    page = admin_client.get(reverse("admin:pgbus_archived_change", args=[StoredLog.objects.get().job_id]), follow=True)
    assert page.content.count(b"RedactingHandler") == notes
    assert (b"VISA" in page.content) == (not notes)


def test_the_handlers_behind_a_queue_or_buffer_decide(handler):
    queued, buffered = QueueHandler(Queue()), MemoryHandler(10, target=handler)
    queued.listener = QueueListener(queued.queue, handler, respect_handler_level=True)
    handler.setLevel(logging.ERROR)  # A MemoryHandler ignores it.
    assert (logged(queued), logged(buffered)) == (['"done"'], ["card VISA", '"done"'])
    handler.addFilter(drops_cards)
    assert logged(queued, buffered) == []


def test_a_handler_whose_filters_are_read_only_still_logs_and_only_a_note_is_stored(handler):
    handler.__class__ = type("Frozen", (logging.StreamHandler,), {"filters": property(lambda self: (drops_cards,))})
    with mock.patch.object(logger, "handlers", [handler]):
        job = run(lambda: (logger.info("card VISA"), logger.info("done")))
    assert (messages(job), handler.stream.getvalue()) == ([[]], "done\n")
    assert [(log.head, "(Frozen)" in log.tail) for log in StoredLog.objects.all()] == [("", True)]


def test_a_record_whose_formatter_raises_is_not_stored_unredacted(handler):
    handler.setFormatter(mock.Mock(format=mock.Mock(side_effect=[TypeError, "card hidden"])))
    logged(handler, action=lambda: logger.info("card VISA"))
    assert "VISA" not in StoredLog.objects.get().head
    assert handler.stream.getvalue() == "card hidden\n"


def test_a_filter_may_log(handler):
    handler.addFilter(lambda record: (record.args and logger.info("inner")) or True)
    assert logged(logging.StreamHandler(io.StringIO()), handler) == ["card VISA", "inner", '"done"']


def test_a_processor_in_structlogs_formatter_redacts(handler):
    structlog = pytest.importorskip("structlog")
    formatter = structlog.stdlib.ProcessorFormatter
    steps = [lambda _, __, fields: fields | {"card": "hidden"}, structlog.processors.JSONRenderer()]
    handler.setFormatter(formatter(processors=[formatter.remove_processors_meta, *steps]))
    log = structlog.wrap_logger(logger, [formatter.wrap_for_formatter])
    plain, redacted = logged(handler, action=lambda: (log.info("paid", new=True), log.info("paid", card="VISA")))
    assert (plain, json.loads(redacted)["card"]) == ("paid new=True", "hidden")


def test_structlog():
    structlog = pytest.importorskip("structlog")
    log = structlog.wrap_logger(logger, [structlog.stdlib.ProcessorFormatter.wrap_for_formatter])
    assert messages(run(lambda: log.info("paid", order=7, card=SECRET))) == [["paid order=7 card='********'"]]


@pytest.mark.parametrize("count", [2000, pytest.param(1_000_000, marks=pytest.mark.release)])
def test_a_long_log_keeps_its_start_and_end(count, monkeypatch):
    monkeypatch.setattr(logger, "handlers", [])
    job = run(lambda: any(logger.info(number) for number in range(count)))
    (log,), (lines,) = logs_of(int(job.id)), messages(job)
    assert (lines[0], lines[-1], len(lines) + log.cut) == ("0", str(count - 1), count)
    assert len(log.head + log.tail) <= 32_000


def test_no_cut_exposes_a_part_of_a_secret():
    for shift in range(len(SECRET)):
        log = buffer.Buffer("always")
        log.add("." * shift + f"{SECRET} " * 1000 + "." * shift)
        text = buffer.text_of(log.head, Scrubber([SECRET]), buffer.MAX_HEAD)
        assert "********" in text
        assert not set(text) & set(SECRET)


def test_odd_records_are_stored_within_the_limit(monkeypatch):
    def log():
        logger.info("a\x00b\ud800")
        logger.info("%d", "no number")
        for _ in range(3):
            logger.info("\ud800" * 100_000)
        logger.info("caught", exc_info=ValueError(SECRET))

    monkeypatch.setattr(logger, "handlers", [])
    job = run(log)
    (stored,) = logs_of(int(job.id))
    assert (job.status, messages(job)[0][0]) == ("SUCCESSFUL", r"a\x00b\ud800")
    assert stored.head.endswith("ValueError: ********")
    assert len(stored.head) <= 32_000


def test_a_timeout_during_formatting_reaches_the_job(monkeypatch):
    monkeypatch.setattr(logger, "handlers", [])
    slow = mock.MagicMock(**{"__str__.side_effect": TaskTimeout("late")})
    assert run(lambda: logger.info(slow)).status == "FAILED"


def test_a_job_keeps_its_first_and_latest_runs():
    put()
    job = claim_one()
    for number in [*range(1, 15), 14]:
        job.delivery = number
        store(job)
    assert [log.delivery for log in logs_of(job.id)] == [1, *range(6, 15)]


def test_a_log_goes_with_its_job():
    _running, delayed, archived, dead, gone = jobs = [claim_one(limit=1) for _ in put(5)]
    for job in jobs:
        store(job)
    fail(delayed, delay=60)
    complete(archived, gone)
    dead_letter(dead)
    execute("DELETE FROM pgbus_archive WHERE id = %s", [gone.id])
    assert [len(logs_of(job.id)) for job in jobs] == [1, 1, 1, 1, 0]
    execute("UPDATE pgbus_job_logs SET check_at = statement_timestamp()")
    assert (sweeps.purge(), sweeps.purge()) == (5, 0)
    assert {row.job_id for row in StoredLog.objects.all()} == {job.id for job in jobs[:4]}


class TestInAWorker:
    pytestmark = COMMITTED

    def test_each_job_gets_the_lines_of_its_own_threads(self):
        jobs = [one.enqueue(name) for one in (uses_threads, awaits) for name in "ab"]
        run_burst()
        expected = [["a thread", "a pool"], ["b thread", "b pool"], ["a", "a thread"], ["b", "b thread"]]
        assert [messages(job)[0] for job in jobs] == expected

    def test_a_running_job_shows_its_lines_and_keeps_them_after_a_rollback(self, monkeypatch):
        monkeypatch.setattr(storing, "INTERVAL_SECONDS", 0.02)
        monkeypatch.setattr(storing, "LIVE_AFTER_SECONDS", 0)
        may_finish.clear()
        good, bad = hangs.enqueue(fails=False), hangs.enqueue(fails=True)
        with a_worker():
            try:
                until(lambda: messages(good) == messages(bad) == [["waiting"]])
            finally:
                may_finish.set()
        assert (messages(good), messages(bad)) == ([], [["waiting", "done"]])

    def test_a_failing_write_is_reported_and_does_not_harm_the_job(self):
        job = uses_threads.enqueue("a")
        with (
            mock.patch.object(storing, "set_lock_timeout", side_effect=lambda _: execute("SELECT 1 / 0")),
            mock.patch.object(signals.loop_failed, "send_robust") as reported,
        ):
            assert run_burst() == 0
        job.refresh()
        assert (job.status, job.attempts) == ("SUCCESSFUL", 1)
        assert [call.kwargs["part"] for call in reported.call_args_list] == [storing.PART]


@COMMITTED
@pytest.mark.parametrize("run_jobs", [run_enqueued, lambda: run_burst(threads=1)], ids=["inline", "worker"])
def test_the_log_of_an_ended_run_is_freed(run_jobs):
    jobs = []

    def log_something():
        jobs.append(current_job.get())
        logger.info("hello")

    actions.extend([log_something, log_something])
    acts.enqueue(SECRET)
    acts.enqueue(SECRET)  # An idle thread still refers to its last job.
    run_jobs()
    assert StoredLog.objects.exists()
    log = weakref.ref(capturing.RunLog.find(jobs[0]))
    jobs.clear()
    gc.collect()
    assert log() is None
