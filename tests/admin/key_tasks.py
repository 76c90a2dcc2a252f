"""Tasks whose keys an operator stops."""

from __future__ import annotations

from django_pgbus import Limit, Rate, task

TOKEN = "s3cr3t-t0ken"


@task(rate=Rate(to=100, per=60, key=lambda key: key))
def call(key): ...
@task(sensitive=("token",), limit=Limit(to=1, key=lambda token: f"api-{token}"))
def secretive(token): ...
@task(sensitive=("token",), limit=Limit(to=1, key=lambda url, token="": url + token))
def download(url, token=""): ...
@task(limit=Limit(to=1, key="ledger", ordered=True))
def in_order(): ...
