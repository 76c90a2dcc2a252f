"""A result names the replacement for each method of Celery's AsyncResult."""

import pickle

import pytest

from django_pgbus import task

pytestmark = pytest.mark.django_db


@task
def report():
    pass


@pytest.mark.parametrize(("name", "replacement"), [("get", "wait_for_result"), ("revoke", "cancel")])
def test_celery_method_names_its_replacement(name, replacement):
    with pytest.raises(AttributeError, match=replacement):
        getattr(report.enqueue(), name)


def test_result_can_still_be_pickled():
    result = report.enqueue()
    assert pickle.loads(pickle.dumps(result)).id == result.id
