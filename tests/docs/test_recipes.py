"""The recipes work in a project that consists of their examples."""

from __future__ import annotations

import os
import subprocess
import sys
from collections import defaultdict

import pytest
from django.db import connection

from tests.support.pages import ROOT, blocks_of, is_of_model_changes

pytestmark = [pytest.mark.django_db, pytest.mark.needs_session("it creates a database")]

SETTINGS = """
SECRET_KEY = WEBHOOK_SECRET = "test"
INSTALLED_APPS = [f"django.contrib.{app}" for app in ("auth", "contenttypes", "sessions")]
INSTALLED_APPS += ["blog", "post_office", "django_pgbus"]
TASKS = {"default": {"BACKEND": "django_pgbus.PgbusBackend"}}
TEMPLATES = [{"BACKEND": "django.template.backends.django.DjangoTemplates"}]
ADMINS = ["admin@example.com" if django.VERSION >= (6, 0) else ("Admin", "admin@example.com")]
"""
MODELS = """
from django.db import models

class Post(models.Model):
    title = models.TextField()
    slug = models.TextField()

class Upload(models.Model):
    file = models.FileField()
    status = models.TextField()
    job = models.TextField()

class Seller(models.Model):
    cents = models.IntegerField(default=0)

class Payout(models.Model):
    reference = models.TextField(unique=True)
    status = models.TextField(default="pending")
    cents = models.IntegerField()
    seller = models.ForeignKey(Seller, models.CASCADE)
"""
TESTS = r"""
import hmac
import logging
from datetime import timedelta
from unittest import mock

from django.contrib.auth.models import User
from django.contrib.sessions.models import Session
from django.core import mail
from django.core.files.uploadedfile import SimpleUploadedFile
from django.db import transaction
from django.test import RequestFactory, TestCase, TransactionTestCase
from django.utils import timezone
from post_office.models import Email

import settings
from blog import tasks, views
from blog.clients import gateway
from blog.handlers import update_payout
from blog.models import Payout, Post, Seller, Upload
from django_pgbus import Event, cancel, get_progress, publish, uniqueness
from django_pgbus.models import ProcessedEvent
from django_pgbus.testing import deliver_published, run_enqueued
from tests.support.sessions import sessions
from tests.support.waiting import TIMEOUT_SECONDS

def a_payout():
    return Payout.objects.create(reference="po_1", cents=500, seller=Seller.objects.create())

def send_webhook(id, *, more=b"null", secret=b"test"):
    body = b'{"id": "%s", "payout": "po_1", "more": %s}' % (id, more)
    headers = {"X-Signature": hmac.new(secret, body, "sha256").hexdigest()}
    return views.payout_webhook(RequestFactory().post("/", body, "application/json", headers=headers)).status_code

class Recipes(TestCase):
    def test_command(self):
        Session.objects.create(session_key="old", expire_date=timezone.now())
        tasks.clear_sessions.enqueue()
        run_enqueued()
        self.assertFalse(Session.objects.exists())

    def test_mail(self):
        tasks.send_welcome.enqueue("reader@example.com")
        run_enqueued()
        self.assertEqual([message.to for message in mail.outbox], [["reader@example.com"]])

    def test_webhook_twice_late_and_out_of_order(self):
        payout = a_payout()
        gateway.payout_status = mock.Mock(return_value="failed")
        for id in (b"failed", b"failed", b"paid"):
            self.assertEqual(send_webhook(id), 202)
        self.assertEqual(send_webhook(b"forged", secret=b"wrong"), 403)
        deliver_published()
        self.assertEqual(gateway.payout_status.call_count, 2)

        ProcessedEvent.objects.all().delete()  # as after IDEMPOTENCY_TTL
        send_webhook(b"failed")
        deliver_published()
        payout.refresh_from_db()
        self.assertEqual((payout.status, payout.seller.cents), ("failed", 500))

    def test_webhook_during_an_outage(self):
        a_payout()
        gateway.payout_status = mock.Mock(side_effect=[*[ConnectionError] * 19, "paid"])
        send_webhook(b"paid")
        deliver_published(include_delayed=True, raise_failures=False)
        self.assertEqual(Payout.objects.get().status, "paid")

    def test_webhook_before_the_payout_is_saved(self):
        gateway.payout_status = mock.Mock(return_value="paid")
        send_webhook(b"paid")
        deliver_published(raise_failures=False)
        a_payout()
        deliver_published(include_delayed=True)
        self.assertEqual(Payout.objects.get().status, "paid")

    def test_webhook_with_values_that_postgresql_cannot_store(self):
        for text in (rb"\ud83d", rb"\u0000"):
            more = b'[{"key%s": "%s"}, 1e999]' % (text, text)
            self.assertEqual(send_webhook(b"paid", more=more), 202)
            self.assertEqual(publish("payouts.changed", more.decode()), 1)

    def test_upload(self):
        for content in (b"\xef\xbb\xbfOne\r\n\r\nTwo\r\n", b"\xff", b"Cancelled"):
            request = RequestFactory().post("/", {"file": SimpleUploadedFile("titles.txt", content)})
            request.user = User(is_superuser=True)
            views.upload_titles(request)
        cancel(Upload.objects.last().job)
        run_enqueued(raise_failures=False)
        self.assertEqual([upload.status for upload in Upload.objects.order_by("pk")], ["done", "failed", "failed"])
        self.assertEqual(get_progress(Upload.objects.first().job).percent, 100)
        self.assertCountEqual([post.title for post in Post.objects.all()], ["One", "Two"])

    def test_backfill(self):
        Post.objects.bulk_create([Post(title="New Post"), Post(title="Old Post", slug="kept")])
        tasks.fill_slugs.enqueue()
        self.assertEqual([job.return_value for job in run_enqueued()], [1])
        self.assertCountEqual([post.slug for post in Post.objects.all()], ["new-post", "kept"])

    def test_activity(self):
        request = RequestFactory().get("/")
        request.user = User(pk=7)
        tasks.export_posts.enqueue(7)
        for customer, post in [(7, 1), (8, 2), (7, 3)]:
            tasks.sync_post.enqueue(customer, post_id=post)
        self.assertJSONEqual(views.activity(request).content, {"export": "READY", "pending_posts": [1, 3]})
        run_enqueued()
        self.assertJSONEqual(views.activity(request).content, {"export": None, "pending_posts": []})

    def test_once_in_a_period(self):
        ann = User.objects.create_user("ann", "a@example.com")
        bob = User.objects.create_user("bob", "b@example.com")
        for user in (ann, ann, bob):
            tasks.welcome_at_most_daily(user)
            run_enqueued()
        self.assertEqual([message.to for message in mail.outbox], [["a@example.com"], ["b@example.com"]])
        run_enqueued(include_delayed=True)
        tasks.welcome_at_most_daily(ann)
        run_enqueued()
        self.assertEqual(len(mail.outbox), 3)

class TwoConnections(TransactionTestCase):
    def test_the_last_replacement_wins(self):
        tomorrow = tasks.announce.using(run_after=timedelta(days=1))
        tasks.replace(tomorrow, 7)
        with sessions(2) as (first, second):
            def cancel_after_the_other_request(holder):
                patch.stop()
                first.do(tasks.replace, tomorrow, 7)
                return cancel(holder)

            patch = mock.patch.object(tasks, "cancel", cancel_after_the_other_request)
            patch.start()
            last = second.do(tasks.replace, tasks.announce, 7)
        self.assertEqual(uniqueness.holder("announce-7").id, last.id)
        self.assertEqual([job.id for job in run_enqueued(include_delayed=True)], [last.id])

    def test_a_replacement_outlasts_many_lost_races(self):
        rivals = iter(range(1, 21))

        def cancel_and_lose_the_key(holder):
            cancel(holder)
            if next(rivals, None):
                tasks.announce.enqueue(7)

        tasks.announce.enqueue(7)
        with mock.patch.object(tasks, "cancel", cancel_and_lose_the_key):
            last = tasks.replace(tasks.announce, 7)
        self.assertEqual([job.id for job in run_enqueued()], [last.id])

    def test_a_job_waits_for_the_lock_of_a_view(self):
        post, _ = Post.objects.bulk_create([Post(), Post()])
        tasks.remove_untitled.enqueue()
        with sessions() as worker:
            with tasks.locked("posts"):
                running = worker.begin(run_enqueued)
                worker.wait_until_blocked()
                Post.objects.filter(pk=post.pk).update(title="Kept")
            running.result(TIMEOUT_SECONDS)
        self.assertEqual(Post.objects.get().title, "Kept")

    def test_a_webhook_asks_the_provider_only_after_the_earlier_one_has_committed(self):
        a_payout()
        gateway.payout_status = mock.Mock(return_value="failed")
        send_webhook(b"failed")
        with sessions() as worker:
            with transaction.atomic():
                update_payout(Event(topic="payouts.changed", payload={"id": "po_1"}))
                running = worker.begin(deliver_published)
                worker.wait_until_blocked()
                self.assertEqual(gateway.payout_status.call_count, 1)
            running.result(TIMEOUT_SECONDS)
        self.assertEqual((gateway.payout_status.call_count, Seller.objects.get().cents), (2, 500))

class PostOffice(TransactionTestCase):  # Its command closes the connection.
    def test_only_mail_to_admins_skips_the_queue(self):
        name = "MAILERS" if hasattr(settings, "MAILERS") else "EMAIL_BACKEND"  # Django's test runner replaces it.
        with self.settings(**{name: getattr(settings, name)}), mock.patch("smtplib.SMTP") as smtp:
            def recipients():
                return [call.args[1] for call in smtp.return_value.sendmail.call_args_list]

            mail.send_mail("Reset", "Your link", "blog@example.com", ["reader@example.com"])
            logging.getLogger("django.tasks").error("A task failed.")
            self.assertEqual((recipients(), Email.objects.count()), ([["admin@example.com"]], 1))
            tasks.send_queued_mail.enqueue()
            run_enqueued()
            self.assertEqual(recipients(), [["admin@example.com"], ["reader@example.com"]])
"""


def test_the_recipes_pass_their_tests(tmp_path):
    database = {name: connection.settings_dict[name] for name in ("ENGINE", "NAME", "USER", "PASSWORD", "HOST", "PORT")}
    database["TEST"] = {"NAME": f"test_recipes_{os.getpid()}", "MIGRATE": False}
    files = defaultdict(str, {"blog/__init__.py": "", "blog/models.py": MODELS, "blog/tests.py": TESTS})
    files["blog/clients.py"] = "from unittest.mock import Mock\ngateway = Mock()"
    for block in blocks_of("guides/recipes.md"):
        if not is_of_model_changes(block):
            files[block.mark.removeprefix("file: ")] += block.text
    files["settings.py"] += f"{SETTINGS}DATABASES = {{'default': {database!r}}}"
    (tmp_path / "blog").mkdir()
    for name, text in files.items():
        (tmp_path / name).write_text(text)

    # django-post-office keeps a lock file in TMPDIR.
    variables = os.environ | {"DJANGO_SETTINGS_MODULE": "settings", "PYTHONPATH": str(ROOT), "TMPDIR": str(tmp_path)}
    command = [sys.executable, "-m", "django", "test", "--noinput"]
    done = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "Ran 15 tests" in done.stderr
