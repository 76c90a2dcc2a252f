"""Workflows for the tests of the admin, the command line and the MCP tools."""

from __future__ import annotations

import asyncio
import contextlib
from datetime import timedelta
from decimal import Decimal
from functools import partial

from django_pgbus import GiveUp, limits_concurrency, task, workflows

CARD = "4242-4242-4242-4242"
SESSION = "session-7f3a9c1e"


@task(sensitive=("card", "step:login", "step:code-*"))
def fulfil(order, card=CARD, *, fail=False):
    session = workflows.step("login", lambda: SESSION)
    workflows.step(f"charge {card}", lambda: {"card": card, "session": session, "amount": Decimal("19.99")})
    workflows.step("reserve", lambda: [f"parcel-{number}" for number in range(12)], atomic=True)
    workflows.step("invoice", lambda: f"{'x' * 3000} {card} {session} end-of-invoice")
    if fail:
        raise GiveUp(f"Refused {session}.")
    workflows.receive("paid", key=f"order-{order}/{card}", timeout=timedelta(days=1))
    workflows.receive("code-1", key=f"code-{order}")
    return f"shipped in {session}"


@task(sensitive=("card", "step:login"))
def declined(card):
    def refuse(text):
        raise ValueError(text)

    for name, text in (("login", SESSION), ("charge", f"no funds on {card}")):
        with contextlib.suppress(ValueError):
            workflows.step(name, partial(refuse, text))
    workflows.sleep("cool-off", timedelta(hours=1))


@task
def naps():
    workflows.sleep("cool-off", timedelta(hours=1))


@task
@limits_concurrency(to=1)
def naps_with_a_limit():
    workflows.sleep("cool-off", timedelta(hours=1))


@task(sensitive=("card",))
def label(card):
    return card


@task
def looks_up():
    return workflows.step("look up", lambda: CARD)


@task
def gathers():
    workflows.gather("labels", [(label, [CARD]), (label.using(run_after=timedelta(hours=1)), [CARD])])


@task
def echoes(text):
    workflows.step(text, lambda: text)
    workflows.step("long", lambda: [text] * 5)
    workflows.receive(f"{text} again", key=text)


@task
async def races():
    await asyncio.gather(
        workflows.areceive("paid", key="payment"),
        workflows.areceive("signed", key="contract", timeout=timedelta(days=3)),
        workflows.asleep("remind", timedelta(days=1)),
    )
