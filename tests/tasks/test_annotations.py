"""From Python 3.14, annotations are lazy, and may name what exists only for type checkers."""

import functools
import sys
from typing import TYPE_CHECKING

import pytest

from django_pgbus import limits_concurrency, task
from django_pgbus.exceptions import InvalidPayloadType
from django_pgbus.utils.signatures import read_signature

if sys.version_info < (3, 14):
    pytest.skip("Older versions evaluate annotations when they define a function.", allow_module_level=True)

if TYPE_CHECKING:
    from collections.abc import Sequence


def key(ids: Sequence[int]):
    return str(ids)


@limits_concurrency(to=1, key=key)
@task(sensitive=("token",))
def export(ids: Sequence[int], token: str) -> Sequence[int]:
    return ids


class Key:
    def __call__(self, ids: Sequence[int]): ...


def generic_only_in_stubs(ids: zip[int]): ...


@pytest.mark.parametrize(
    "function",
    [key, Key(), Key().__call__, functools.partial(key), functools.cache(key), generic_only_in_stubs],
    ids=["function", "object", "method", "partial", "wrapper", "generic"],
)
def test_the_parameters_of_any_callable_are_read(function):
    assert list(read_signature(function).parameters) == ["ids"]


@pytest.mark.django_db
def test_a_call_is_enqueued():
    assert export.enqueue([1], "secret").args[0] == [1]


def test_a_wrong_call_is_still_refused():
    with pytest.raises(InvalidPayloadType):
        export.enqueue([1])
