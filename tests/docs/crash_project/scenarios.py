"""
The work for each recipe, and what must be true afterwards.

`python scenarios.py WAVE` sends one of the three waves of work. The first goes to a single process, where one run of each
recipe stops. The second goes to that process and another. The stopped process is then killed, and the third wave goes to
its replacement and the other process. `python scenarios.py check` waits for the work to end, and runs the tests below.
"""

# ruff: noqa: E402 (Django must be set up before the examples are imported.)

import hmac
import json
import random
import sys
import unittest
from collections import Counter
from contextlib import suppress
from datetime import timedelta
from types import SimpleNamespace

import django

django.setup()

from blog import tasks as blog
from blog.views import payout_webhook
from django.contrib.auth.models import Group, User
from django.core.files.base import ContentFile
from django.db import connection, transaction
from django.db.models import F
from django.test import RequestFactory
from guides import batches, order_and_rates, streams, tasks_page, workflows
from guides import uniqueness_and_limits as limits
from guides.models import GatewayPayout, Order, Payout, Post, Product, Seller, Total, Upload, Write
from guides.probes import record, records
from shop.models import Account
from shop.streams import ledger
from shop.tasks import charge

from django_pgbus import Batch, JobNotUnique, enqueue_many
from django_pgbus.models import Archived, DeadLetter, EntryException, Schedule
from tests.support.waiting import until

WAVES = (1, 2, 3)
PATIENCE_SECONDS = 90  # without any progress, which is longer than a lease
UNFINISHED_JOBS = """
    SELECT task, id FROM pgbus_messages
    UNION ALL SELECT task, id FROM pgbus_delayed
    UNION ALL SELECT task, id FROM pgbus_blocked_executions
"""
# Their jobs wait for a day, or for a rate limit of 100 an hour.
SLOW_TASKS = {"blog.tasks.cooldown", "guides.events.push_order", "guides.workflows.sign_up"}
GROUPS = [(ledger, "books"), (streams.sales, "totals"), (streams.payments, "status")]


def rows(statement):
    with connection.cursor() as cursor:
        cursor.execute(statement)
        return cursor.fetchall()


def unfinished():
    work = rows(f"{UNFINISHED_JOBS} UNION ALL SELECT 'batch', id FROM pgbus_batches WHERE finished_at IS NULL")
    jobs = Counter(task for task, _ in work if task not in SLOW_TASKS)
    return +(jobs + Counter({group: stream.lag(group).entries for stream, group in GROUPS}))


def count_jobs(path):
    jobs = rows(f"{UNFINISHED_JOBS} UNION ALL SELECT task, id FROM pgbus_archive")
    return sum(task == path for task, _ in jobs)


def starts(path):
    return [start for start in records("start") if start["path"] == path]


def succeeded(path):
    """Return the first start of each job that has succeeded."""
    ids = set(Archived.objects.filter(outcome="succeeded").values_list("id", flat=True))
    return list({start["job"]: start for start in reversed(starts(path)) if start["job"] in ids}.values())


def most_at_once(path, key=lambda *args: None):
    """Return the largest number of runs with the same key that have overlapped."""
    running, victim, most = {}, None, 0
    for found in records("start", "end", "kill"):
        if found["what"] == "kill":
            victim = found["victim"]
            running = {run: start for run, start in running.items() if start["pid"] != victim}
        elif found["what"] == "end":
            running.pop(found["run"], None)
        elif found["path"] == path and found["pid"] != victim:
            running[found["run"]] = found
            most = max(most, *Counter(key(*start["args"]) for start in running.values()).values())
    return most


def first(*args):
    return args[0]


def enqueue_each(task, calls):
    enqueue_many(task, [(args, {}) for args in calls])


def writes(subject):
    return list(Write.objects.filter(subject=subject).order_by("pk").values_list("value", flat=True))


class Recipe(unittest.TestCase):
    def send(self, wave):
        raise NotImplementedError


class ChargeAndShip(Recipe):
    """The README's task, and the handlers of its event in the README and the guide to events."""

    def send(self, wave):
        for order in [*range(wave * 8), 0]:  # Each wave repeats the earlier orders.
            with suppress(JobNotUnique):
                charge.enqueue(order)

    def test_four_charges_at_most_and_one_for_an_order(self):
        assert most_at_once("shop.tasks.charge") <= 4
        assert most_at_once("shop.tasks.charge", first) == 1

    def test_each_handler_completes_an_order_once(self):
        for path in ("shop.handlers.ship", "audit", "crm"):
            assert sorted(run["args"][0]["order"] for run in succeeded(path)) == list(range(24)), path
        assert count_jobs("guides.events.push_order") == 24


class Ledgers(Recipe):
    def send(self, wave):
        ledger.append_many({"account": number % 5, "cents": 7} for number in range(150))
        streams.sales.append_many({"customer": number % 5, "cents": 7} for number in range(250))
        streams.report_sales.enqueue(streams.sales.head())

    def test_the_readmes_accounts_add_up(self):
        assert [account.cents for account in Account.objects.all()] == [3 * 30 * 7] * 5

    def test_the_read_model_adds_up(self):
        assert [total.cents for total in Total.objects.all()] == [3 * 50 * 7] * 5

    def test_a_report_includes_all_earlier_entries(self):
        reports = succeeded("guides.streams.report_sales")
        assert len(reports) == 3
        for report in reports:
            assert streams.report_sales.get_result(str(report["job"])).return_value >= report["args"][0] * 7


class OrderedEntries(Recipe):
    def send(self, wave):
        if wave == 1:
            Order.objects.bulk_create(Order(pk=pk) for pk in range(1000, 1004))
        statuses = [f"{wave}.{step:02}" for step in range(30)]
        streams.payments.append_many({"order": pk, "status": text} for text in statuses for pk in range(1000, 1004))

    def test_once_and_in_order(self):
        for pk in range(1000, 1004):
            assert writes(f"order {pk}") == [f"{wave}.{step:02}" for wave in WAVES for step in range(30)]


class Webhooks(Recipe):
    def send(self, wave):
        for number in range(6):
            reference = f"po_{wave}_{number}"
            Payout.objects.create(reference=reference, cents=500, seller=Seller.objects.create())
            statuses = ["in_transit", "paid", "failed"][: 2 + number % 2]
            for status in statuses:
                GatewayPayout(reference, status).save()
                if number < 3:  # The other payouts' webhooks all arrive late.
                    self.post(reference, status)
            for status in random.Random(reference).sample(statuses * 2, len(statuses) * 2):
                self.post(reference, status)

    def post(self, reference, status):
        body = json.dumps({"id": f"{reference}-{status}", "payout": reference, "status": status}).encode()
        headers = {"X-Signature": hmac.new(b"test", body, "sha256").hexdigest()}
        assert payout_webhook(RequestFactory().post("/", body, "application/json", headers=headers)).status_code == 202

    def test_each_payout_has_the_providers_status(self):
        ours, theirs = (dict(model.objects.values_list("reference", "status")) for model in (Payout, GatewayPayout))
        assert ours == theirs

    def test_a_limited_handler_takes_a_payouts_events_one_at_a_time(self):
        assert most_at_once("guides.events.update_payout", lambda payout: payout["id"]) == 1
        assert len(succeeded("guides.events.update_payout")) == 9 * 2 + 9 * 3

    def test_each_failed_payout_is_returned_once(self):
        assert Counter(Payout.objects.values_list("status", "seller__cents")) == {("paid", 0): 9, ("failed", 500): 9}


class ChargeOnce(Recipe):
    def send(self, wave):
        # The README's task uses the same keys for lower numbers.
        Order.objects.bulk_create(Order(pk=wave * 100 + number, total=10) for number in range(4))
        for order in [*Order.objects.filter(total=10)] * 2:
            limits.charge_order.enqueue(order.pk)

    def test_only_the_kill_repeats_a_call_and_with_the_same_key(self):
        calls_by_key = Counter(call["key"] for call in records("charge"))
        assert (len(calls_by_key), max(calls_by_key.values())) == (12, 2)
        assert Order.objects.filter(paid=True).count() == 12


class Limits(Recipe):
    def send(self, wave):
        numbers = range(wave * 12, wave * 12 + 12)
        enqueue_each(limits.sync_order, [(number // 4 % 3, number) for number in numbers])
        enqueue_each(limits.check_payment, [(number,) for number in numbers])
        enqueue_each(limits.send_invoice, [(number // 4 % 3, number) for number in numbers])
        enqueue_each(order_and_rates.render, [(7, number) for number in numbers])
        enqueue_each(order_and_rates.push_change, [(number % 2, number) for number in numbers])

    def test_one_at_a_time_per_customer(self):
        assert most_at_once(limits.sync_order.module_path, first) == 1
        assert len(succeeded(limits.sync_order.module_path)) == 36

    def test_four_calls_to_a_gateway(self):
        assert 1 < most_at_once(limits.check_payment.module_path) <= 4
        assert len(succeeded(limits.check_payment.module_path)) == 36

    def test_three_in_total_and_two_for_each_customer(self):
        assert most_at_once(limits.send_invoice.module_path, first) <= 2
        assert 1 < most_at_once(limits.send_invoice.module_path) <= 3
        assert len(succeeded(limits.send_invoice.module_path)) == 36

    def test_a_tenants_share(self):
        assert 1 < most_at_once(order_and_rates.render.module_path) <= 8
        assert len(succeeded(order_and_rates.render.module_path)) == 36

    def test_ordered_jobs(self):
        path = order_and_rates.push_change.module_path
        assert most_at_once(path, first) == 1
        for account in (0, 1):
            changes = [start["args"][1] for start in starts(path) if start["args"][0] == account]
            assert changes == sorted(changes)
            assert set(changes) == set(range(12 + account, 48, 2))


class Rates(Recipe):
    def send(self, wave):
        if wave == 2:
            record("labels")
        enqueue_each(order_and_rates.buy_label, [(number,) for number in range({1: 1, 2: 10, 3: 0}[wave])])

    def test_no_start_is_ahead_of_its_rate(self):
        for path, since, interval in [
            ("guides.order_and_rates.buy_label", "labels", 0.6),
            ("guides.events.push_order", "wave", 36),
        ]:
            began = records(since)[0]["at"]
            times = sorted(start["at"] for start in starts(path) if start["at"] > began)
            assert times
            assert all(at >= began + number * interval for number, at in enumerate(times)), path
        assert len(succeeded("guides.order_and_rates.buy_label")) == 11


class NewestWins(Recipe):
    def send(self, wave):
        for save in range(8):
            Product(pk=1, name=f"{wave}.{save}").save()
            record("debounced")
            order_and_rates.reindex.enqueue(1)

    def test_the_index_ends_with_the_last_save(self):
        assert most_at_once(limits.update_index.module_path) == 1
        assert records("index")[-1]["name"] == "3.7"

    def test_a_debounced_run_follows_the_last_call(self):
        path = order_and_rates.reindex.module_path
        assert most_at_once(path) == 1
        assert starts(path)[-1]["at"] > records("debounced")[-1]["at"]
        assert len(succeeded(path)) < len(records("debounced"))


class Blog(Recipe):
    def send(self, wave):
        if wave == 1:
            Post.objects.bulk_create(Post(title=f"old {number}") for number in range(1050))
            blog.fill_slugs.enqueue()
        titles = "\n".join(f"new {wave} {number}" for number in range(5))
        upload = Upload.objects.create(file=ContentFile(titles, "titles.txt"), status="pending")
        blog.import_titles.enqueue(upload.pk)
        with transaction.atomic():
            for post in range(4):
                blog.export_posts.enqueue(7)
                blog.sync_post.enqueue(7, post)
                blog.remove_untitled.enqueue()
                blog.replace(blog.announce, wave)
                blog.welcome_at_most_daily(SimpleNamespace(pk=post, email=f"{post}@example.com"))

    def test_each_title_is_imported_once(self):
        titles = sorted(post.title for post in Post.objects.filter(title__startswith="new"))
        assert titles == [f"new {wave} {number}" for wave in WAVES for number in range(5)]
        assert [upload.status for upload in Upload.objects.all()] == ["done"] * 3

    def test_each_slug_is_filled_once(self):
        assert sorted(slug for slug in writes("slug") if "old" in slug) == sorted(f"old-{n}" for n in range(1050))

    def test_one_at_a_time(self):
        for task in (blog.export_posts, blog.sync_post, blog.remove_untitled):
            assert most_at_once(task.module_path) == 1, task.name
        assert len(succeeded("blog.tasks.sync_post")) == len(succeeded("blog.tasks.remove_untitled")) == 12

    def test_only_the_last_replacement_runs(self):
        assert sorted(run["args"] for run in succeeded("blog.tasks.announce")) == [[1], [2], [3]]

    def test_one_welcome_in_a_period(self):
        assert count_jobs("blog.tasks.send_welcome") == 4


class Transactions(Recipe):
    def send(self, wave):
        tasks_page.open_account.enqueue(f"account {wave}")
        with Batch("plain", on_finish=batches.mail_report):
            enqueue_each(batches.import_order, [(number,) for number in range(4)])
        with Batch("pages", on_finish=batches.mail_report):
            batches.import_page.enqueue([1, 2, 3])

    def test_a_transactional_task_writes_and_enqueues_once(self):
        assert Group.objects.count() == count_jobs(tasks_page.import_order.module_path) == 3

    def test_a_batch_has_each_member_and_its_callback_once(self):
        callbacks = succeeded(batches.mail_report.module_path)
        reports = Counter(batches.mail_report.get_result(str(run["job"])).return_value for run in callbacks)
        assert reports == {"plain: 4 of 4": 3, "pages: 4 of 4": 3}


class Workflows(Recipe):
    def send(self, wave):
        workflows.sign_up.enqueue(f"user-{wave}")
        workflows.ship.enqueue(["a", "b", "c"])

    def test_an_atomic_step_writes_once(self):
        until(lambda: User.objects.count() == 3, PATIENCE_SECONDS)

    def test_children_run_once_and_return_in_order(self):
        labels = [workflows.ship.get_result(str(run["job"])).return_value for run in succeeded("guides.workflows.ship")]
        assert labels == [["label-a", "label-b", "label-c"]] * 3
        assert count_jobs(workflows.print_label.module_path) == 9


class Schedules(Recipe):
    def send(self, wave):
        if wave == 1:  # As if no worker had run for ten days.
            books = Schedule.objects.filter(missed="all")
            until(books.exists, PATIENCE_SECONDS)
            missed = timedelta(days=10)
            books.update(next_slot=F("next_slot") - missed, due_at=F("due_at") - missed)

    def test_each_slot_has_one_job(self):
        slots = [run["slot"] for run in succeeded("guides.schedules.close_books")]
        assert len(slots) == len(set(slots)) >= 10


class Everything(unittest.TestCase):
    def test_nothing_has_failed(self):
        assert not list(DeadLetter.objects.values_list("task", "errors"))
        assert not EntryException.objects.exists()


if sys.argv[1] == "check":
    try:
        until(lambda: not unfinished(), PATIENCE_SECONDS, pause=0.2, progress=unfinished)
    finally:
        print("Unfinished:", unfinished())
    unittest.main(argv=sys.argv[:1])
else:
    # A stopped run keeps its locks until the kill, so a wave that needs one would wait forever.
    rows(f"SELECT set_config('lock_timeout', '{PATIENCE_SECONDS}s', false)")
    record("wave")
    for recipe in Recipe.__subclasses__():
        recipe().send(int(sys.argv[1]))
