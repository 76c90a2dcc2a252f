"""Work of every kind that gets a secret under the name of a credential, declares nothing, and quotes it in an error."""

from __future__ import annotations

import logging
from dataclasses import replace
from typing import Any, Final

from django_pgbus import Unique, subscribe, task, workflows
from django_pgbus.events import subscriptions
from django_pgbus.events.handlers import handlers
from django_pgbus.streams.consumers import consume

SECRET: Final = "horse-battery-0815"
CARD: Final = "4111-1111-0815"
PLAIN: Final = "page-seven"
BODY: Final = {"cache_key": "boxes", "page_token": PLAIN, "accounts": [{"clientSecret": SECRET}]}

received: list[str] = []


def refuse(secret: str) -> None:
    received.append(secret)
    raise ConnectionError(f"401 for https://mail.example/?t={secret}")


def secret_of(body: Any) -> str:
    """Remove the secret from the caller's copy, as code does that passes the rest on."""
    return str(body["accounts"][0].pop("clientSecret"))


@task(max_attempts=1)
def after_failure(*args: str, **kwargs: str) -> None:
    refuse(args[1])


@task(max_attempts=1, on_failure=after_failure)
def by_parameter(user: str, password: str) -> None:
    refuse(password)


@task(max_attempts=1)
async def by_keyword(**options: Any) -> None:
    refuse(options["api_token"])


@task(max_attempts=1, readable=("page_token",))
def by_key(body: Any) -> None:
    refuse(secret_of(body))


@task(max_attempts=1)
def logs(body: Any) -> None:
    logging.getLogger("undeclared.own").warning("Signing in with %s.", body["accounts"][0]["clientSecret"])
    refuse(secret_of(body))


@task(queue_name="unserved", unique=Unique(key=lambda body: f"account-{body['accounts'][0]['clientSecret']}"))
def waits(body: Any) -> None: ...


@task
def signs_in() -> Any:
    return {"access_token": SECRET, "note": f"Got {SECRET}."}


@task(max_attempts=1)
def next_link(session: Any) -> None:
    refuse(session["access_token"])


@task(max_attempts=1)
def callback(batch: Any) -> None:
    refuse(secret_of(batch["properties"]))


class Declined(Exception):
    request: dict[str, str]


def charge() -> None:
    error = Declined("declined")
    error.request = {"token": SECRET, "card": CARD}
    raise error


@task(max_attempts=1)
def workflow() -> None:
    session = workflows.step("sign-in", lambda: {"token": SECRET})
    try:
        workflows.step("charge", charge)
    except Declined as error:
        received.append(error.request["token"])
    refuse(session["token"])


@subscribe("undeclared.told", max_attempts=1)
def hears(event: Any) -> None:
    refuse(secret_of(event.payload))


@consume("undeclared", group="keyed", max_attempts=1, key=lambda entry: entry.payload["accounts"][0]["clientSecret"])
def follows(entry: Any) -> None:
    refuse(secret_of(entry.payload))


@consume("undeclared", group="routed", max_attempts=1, route_to="default")
def follows_as_job(entry: Any) -> None:
    refuse(secret_of(entry.payload))


_HANDLER: Final = handlers[f"{__name__}.hears"]
handlers[_HANDLER.path] = replace(_HANDLER, patterns=())  # Keep other tests' events away from it.


def declare() -> None:
    """Save the subscription of this module's handler only."""
    subscriptions.declare([_HANDLER])
