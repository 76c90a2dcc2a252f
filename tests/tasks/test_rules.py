"""Every rule answers the same questions, and is stored and read in the same way."""

import json

import pytest

from django_pgbus import Debounce, Limit, Rate, Unique, task
from django_pgbus.admin.common import formatting
from django_pgbus.compat import InvalidTask
from django_pgbus.models import BlockedExecution
from django_pgbus.storage.jobs import constraints
from django_pgbus.tasks import rules
from django_pgbus.tasks.registry import task_rules


def by_order(order_id):
    return f"order-{order_id}"


def ship(order_id):
    pass


@pytest.fixture(autouse=True)
def forget_declared_rules():
    yield
    for paths in task_rules.values():
        paths.pop(f"{__name__}.ship", None)


@pytest.mark.parametrize(
    ("rule", "terms"),
    [
        (Unique(key=by_order), {"strategy": "until_executed", "on_conflict": "reject"}),
        (Limit(to=2, key=by_order), {"to": 2, "duration": 900.0, "on_conflict": "block"}),
        (Rate(to=2, per=60, key=by_order), {"to": 2, "per": 60.0, "burst": 1}),
    ],
)
def test_a_rule_is_stored_in_the_released_format_and_read_back(rule, terms):
    bound = rules.bind(task(**{rule.option: rule})(ship), [7], {})

    assert json.loads(bound.text()) == {rule.option: {"key": "order-7", "name": "", **terms}}
    assert constraints.read(bound.text()) == bound
    [stored] = bound.rules
    assert stored.describe(formatting)
    assert constraints.texts_for(stored.waits_for) is stored.texts


def test_every_rule_has_its_own_kind_of_wait():
    waits = [kind.waits_for for kind in constraints.kinds()]
    assert sorted(waits) == sorted({*BlockedExecution.WaitsFor.values, "breaker", "older_job"} - {"feature"})


def test_a_rule_that_merges_calls_is_found_and_stored():
    debounced = task(debounce=Debounce(key=by_order, wait=1))(ship)

    assert rules.merging_rule(debounced) is debounced.debounce
    assert [rule.option for rule in rules.bind(debounced, [7], {}).rules] == ["debounce"]


def test_an_option_refuses_the_rule_of_another_option():
    with pytest.raises(InvalidTask):
        task(limit=Rate(to=1, per=1))(ship)
