"""The tasks of the `options` benchmark. Each inserts one row through the ORM, and they differ only in one option."""

from __future__ import annotations

import time

from django.db import models

from django_pgbus import limits_concurrency, limits_rate, task


class Row(models.Model):
    number = models.IntegerField()
    at = models.FloatField()

    class Meta:
        app_label = "options"

    def __str__(self) -> str:
        return f"Row {self.number}"


def insert_row(number: int) -> None:
    Row.objects.create(number=number, at=time.time())


@task
def plain(number: int) -> None:
    insert_row(number)


@limits_concurrency(to=1, key=lambda number: "limit_1")
@task
def limit_1(number: int) -> None:
    insert_row(number)


@limits_concurrency(to=1, key=lambda number: "ordered", ordered=True)
@task
def ordered(number: int) -> None:
    insert_row(number)


@limits_concurrency(to=4, key=lambda number: "limit_4")
@task
def limit_4(number: int) -> None:
    insert_row(number)


@limits_concurrency(to=1, key=lambda number: str(number % 200))
@task
def many_keys(number: int) -> None:
    insert_row(number)


@limits_rate(to=100_000, per=1)
@task
def rate(number: int) -> None:
    insert_row(number)


@task(transactional=True)
def transactional(number: int) -> None:
    insert_row(number)
