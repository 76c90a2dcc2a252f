"""A project's tests can replace a task's methods, and get the real ones back."""

from __future__ import annotations

from contextlib import contextmanager
from dataclasses import FrozenInstanceError
from unittest import mock

import pytest
from asgiref.sync import async_to_sync

from django_pgbus import Batch, enqueue_many, task
from django_pgbus.compat import Task
from django_pgbus.models import Message
from django_pgbus.tasks import patching

pytestmark = pytest.mark.django_db


@task
def send(number):
    return number


@task
def other(): ...


urgent = send.using(priority=5)


@contextmanager
def monkeypatched(name):
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setattr(send, name, fake := mock.Mock())
        yield fake


@pytest.mark.parametrize(
    "patch",
    [
        lambda name: mock.patch(f"{__name__}.send.{name}"),
        lambda name: mock.patch.object(send, name),
        lambda name: mock.patch.object(send, name, autospec=True),
        monkeypatched,
    ],
    ids=["patch", "object", "autospec", "monkeypatch"],
)
def test_methods_are_replaced_and_restored(patch):
    for name in patching.METHODS:
        real = getattr(send, name)
        with patch(name) as outer:
            with mock.patch.object(send, name) as inner:
                assert getattr(send, name) is inner
            assert getattr(send, name) is outer
        assert getattr(send, name) == real
    assert not patching.patched
    assert urgent.enqueue(1).task.priority == 5
    assert Message.objects.count() == 1


def test_replaced_enqueue_receives_every_direct_enqueue_of_the_task():
    with mock.patch.object(send, "enqueue", autospec=True) as fake:
        later = send.using(queue_name="slow")
        assert later.enqueue(1) is fake.return_value
        urgent.enqueue(2)
        async_to_sync(send.aenqueue)(3)
        enqueue_many(urgent, [([4], {}), ([], {"number": 5})])
        with Batch():
            send.enqueue(6)
        other.enqueue()
    assert fake.call_args_list == [*map(mock.call, [1, 2, 3, 4]), mock.call(number=5), mock.call(6)]
    assert Message.objects.count() == 1
    later.enqueue(7)
    assert Message.objects.count() == 2


@pytest.mark.parametrize("name", ["aenqueue", "call", "acall"])
def test_copies_use_the_replacement(name):
    with mock.patch.object(send, name, return_value="fake") as fake:
        method = getattr(urgent, name)
        assert (method if name == "call" else async_to_sync(method))(1) == "fake"
    fake.assert_called_once_with(1)
    assert not Message.objects.exists()


def test_spy_reaches_the_real_method():
    with mock.patch.object(send, "enqueue", wraps=send.enqueue) as spy:
        send.enqueue(1)
        urgent.enqueue(2)
    assert (spy.call_count, Message.objects.count()) == (2, 2)


def test_patch_of_djangos_class_still_applies():
    with mock.patch.object(Task, "enqueue", autospec=True) as fake:
        send.enqueue(1)
    fake.assert_called_once_with(send, 1)


@pytest.mark.parametrize("name", ["priority", "max_attempts", "func", "delay"])
def test_everything_else_is_immutable(name):
    with pytest.raises(FrozenInstanceError):
        setattr(send, name, 1)
    with pytest.raises(FrozenInstanceError):
        delattr(send, name)
