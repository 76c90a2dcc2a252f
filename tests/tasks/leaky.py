"""Tasks whose errors quote a credential that is no argument."""

from __future__ import annotations

import logging

from django.conf import settings

from django_pgbus import task, workflows

KEY = "plum-orchard-71"
URL = f"https://maps.test/find?town=Ulm&page_token=second-page-2&api_key={KEY}"


class Refused(ConnectionError):
    def __init__(self, token):
        super().__init__(f"The service has refused {token}.")
        self.token = token


def call_service():
    raise ConnectionError(f"503 for {URL}")


@task(max_attempts=1, readable=("page_token",))
def geocodes(page_token=None):
    try:
        raise Refused(KEY)
    except Refused:
        logging.getLogger(__name__).exception("The first try failed.")
    logging.getLogger(__name__).warning("Trying %s", URL)
    call_service()


@task(max_attempts=1)
def geocodes_in_a_step():
    workflows.step("find", call_service)


def call_bot():
    url = f"https://chat.test/bot{settings.CHAT_BOT_TOKEN}/send?town=Ulm"
    logging.getLogger(__name__).warning("Trying %s", url)
    raise ConnectionError(f"503 for {url}")


@task(max_attempts=1)
def chats():
    call_bot()


@task(max_attempts=1)
async def chats_in_a_coroutine():
    call_bot()


@task(max_attempts=1)
def chats_in_a_step():
    workflows.step("send", call_bot)
