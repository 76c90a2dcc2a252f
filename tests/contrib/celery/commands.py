"""Run management commands on Celery jobs."""

from __future__ import annotations

import contextlib
import json
from datetime import UTC, datetime
from io import StringIO
from unittest import mock

from celery.bin.celery import celery
from click.testing import CliRunner
from django.core.management import call_command
from kombu import Connection

from django_pgbus.models import BlockedExecution, Delayed, Message
from tests.contrib.celery.app import app


def pgbus(*arguments):
    call_command("pgbus", *arguments, "--json", stdout=(out := StringIO()), stderr=StringIO())
    return json.loads(out.getvalue())


FAR = datetime(2100, 1, 1, tzinfo=UTC)


def migrate(*arguments):
    vars(app).pop("amqp", None)  # As in a new process, the app must not know the queues that the test has sent to.
    # Celery's command leaves its own connections open until the process exits.
    with (
        contextlib.ExitStack() as opened,
        mock.patch("celery.bin.migrate.Connection", lambda url: opened.enter_context(Connection(url))),
    ):
        return CliRunner().invoke(
            celery, ["-A", "tests.contrib.celery.app", "migrate", *arguments], catch_exceptions=False
        )


def jobs():
    return [job for model in (Message, Delayed, BlockedExecution) for job in model.objects.order_by("id")]
