"""The outermost callable decides whether a handler takes one argument."""

from __future__ import annotations

from functools import wraps

import pytest

from django_pgbus.testing import consume_stream
from tests.support.ranges import a_group, a_stream, empty_registries

pytestmark = pytest.mark.django_db

seen = []


def with_client(function):
    @wraps(function)
    def wrapper(entry):
        return function(entry, "client")

    return wrapper


@with_client
def handle(entry, client):
    seen.append((entry.position, client))


def test_a_decorator_may_inject_an_argument():
    with empty_registries():
        a_stream(entries=1)
        a_group(handle)
        consume_stream("ledger")
    assert seen == [(1, "client")]
