"""The tasks that the inbox tests receive, and helpers that send their messages."""

from __future__ import annotations

import json

from django_pgbus import debounce, ensures_uniqueness, limits_concurrency, limits_rate, task
from django_pgbus.brokers.transports import Incoming

SUBJECT = "pgbus.east.jobs.0"


@task
def ship(order=None):
    return order


@task(queue_name="urgent", priority=5, expires=60)
def declared(): ...


@task(sensitive=("card",))
def charge(card): ...


@ensures_uniqueness(key=lambda order: f"inbox-{order['id']}", on_conflict="reject")
@task
def unique(order): ...


@limits_concurrency(to=2, key=lambda name: f"inbox-{name}", on_conflict="raise")
@task
def limited(name): ...


@limits_rate(to=1, per=3600)
@task
def paced(): ...


@debounce(wait=60, key=lambda name, version: name)
@task
def debounced(name, version): ...


@task
def unlisted(): ...


LISTED = [one.module_path for one in (ship, declared, charge, unique, limited, paced, debounced)]


def job(task, *args, **members):
    return json.dumps({"task": getattr(task, "module_path", task), "args": args, **members}).encode()


def message(id, body, **headers):
    return Incoming(id, SUBJECT, body if isinstance(body, bytes) else json.dumps(body).encode(), headers, f"test:{id}")


def inbox_settings(broker, **inbox):
    return {"ORIGIN": "east", "BROKERS": {"default": broker}, "INBOXES": {"default": {"TASKS": LISTED, **inbox}}}
