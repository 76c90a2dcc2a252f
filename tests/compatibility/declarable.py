"""Find the values that a job's `constraints` can hold, from the annotations and constants of the package."""

import sys
from collections.abc import Callable
from dataclasses import MISSING, fields
from datetime import timedelta
from itertools import product
from types import NoneType, UnionType
from typing import Literal, Union, get_args, get_origin, get_type_hints

from django_pgbus import features
from django_pgbus.storage.jobs.constraints import Constraints, FailureTask
from django_pgbus.storage.queues import requirements

EXAMPLES = {
    NoneType: [None],
    bool: [False, True],
    timedelta: [timedelta(seconds=90)],
    dict: [{}],
    type: [OSError],
    Callable: [str],
    tuple: [],  # of exception classes, which no job stores
}
# These options are combined only with each other and with the required ones. All combinations would take minutes.
COMBINED_APART = ("per_tenant", "share_by", "each")


def candidates(hint, module):
    """Return the values to try for an annotation. The constants of `module` supply further choices, and the bounds."""
    origin = get_origin(hint) or hint
    constants = [value for name, value in vars(module).items() if name.isupper()]
    if origin in (Union, UnionType):
        return [value for member in get_args(hint) for value in candidates(member, module)]
    if origin in (Literal, str):
        groups = [value for value in constants if isinstance(value, tuple | list | set | frozenset | dict)]
        choices = sorted(item for group in groups for item in group if isinstance(item, str))
        return list(dict.fromkeys([*get_args(hint), *choices, "text"]))
    if origin in (int, float):
        bounds = [value for value in constants if type(value) in (int, float)]
        return sorted({origin(bound - step) for bound in (1, 2, *bounds) for step in (0, 1)})
    if origin is FailureTask:
        return combinations({name: candidates(one, module) for name, one in get_type_hints(origin).items()})
    assert origin in EXAMPLES, f"Add values of the type {hint} to EXAMPLES."
    return EXAMPLES[origin]


def combinations(values_by_name):
    return [dict(zip(values_by_name, values, strict=True)) for values in product(*values_by_name.values())]


def declarations(kind):
    """Return the arguments of each valid rule of this class. They omit defaults, which a release may not know."""
    hints = get_type_hints(kind)
    defaults = {field.name: field.default for field in fields(kind) if field.name != "key"}
    values = {name: candidates(hints[name], sys.modules[kind.__module__]) for name in defaults}
    apart = {name: values.pop(name) for name in COMBINED_APART if name in values}
    tried = combinations(values)
    if apart:
        required = {name: values[name] for name in values if defaults[name] is MISSING}
        tried += combinations(required | apart)
    valid = [arguments for arguments in tried if not kind(**arguments).problem()]
    assert valid, f"No combination of candidates is a valid {kind.__name__}."
    for name in defaults:
        if get_origin(hints[name]) is Literal:
            assert {arguments.get(name) for arguments in valid} >= set(get_args(hints[name]))
    return [{name: value for name, value in arguments.items() if value != defaults[name]} for arguments in valid]


def jobs():
    """Return a job for each declaration, each feature and each mix of the other fields. See `project/stored_rules.py`."""
    rules = {kind.option: declarations(kind) for kind in features.collect("rules", "RULES")}
    hints = get_type_hints(Constraints)
    defaults = {field.name: field.default for field in fields(Constraints) if field.name not in ("rules", "requires")}
    mixes = combinations({name: candidates(hints[name], sys.modules[Constraints.__module__]) for name in defaults})
    others = [{name: value for name, value in mix.items() if value != defaults[name]} for mix in mixes]
    others += [{"requires": frozenset({feature})} for feature in sorted(requirements.supported())]
    every_rule = {option: found[0] for option, found in rules.items()}
    return [
        *(({option: arguments}, {}) for option, found in rules.items() for arguments in found),
        *product([{}, every_rule], others),
    ]
