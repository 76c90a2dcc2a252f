"""
Write and read the `constraints` column with the imported django_pgbus, which may be that of a release.

    stored_rules.py FUNCTION FILE

This calls the function for each item of the pickled list in the file, and prints the results as JSON.
"""

import json
import pickle
import sys
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path

import django


def storage_module(name):
    """Import a module of `storage/`, whose folders lie at the package's root in 0.11.0."""
    package = "django_pgbus.storage" if find_spec("django_pgbus.storage") else "django_pgbus"
    return import_module(f"{package}.{name}")


def write(job):
    """
    Return what the package stores for a job, or None if it does not accept the job's declarations.

    A job is a pair: the arguments of its rules by option, and the other fields of its `Constraints`.
    """
    from django_pgbus import features
    from django_pgbus.compat import InvalidTask
    from django_pgbus.tasks.declarations import _terms

    constraints = storage_module("jobs.constraints")
    declared, others = job
    kinds = {kind.option: kind for kind in features.collect("rules", "RULES")}
    try:
        rules = [kinds[option](**arguments) for option, arguments in declared.items()]
        for rule in rules:
            rule.validate()
        if others.get("on_failure"):
            others = {**others, "on_failure": constraints.FailureTask(**others["on_failure"])}
        stored = constraints.Constraints(
            rules=tuple(rule.bind("k", "n") for rule in rules if not rule.merges_calls), **others
        )
    except (KeyError, TypeError, InvalidTask):
        return None
    variants = [
        stored,
        stored.changed(lambda rule: rule.without_rejection()),
        stored.changed(lambda rule: rule.for_backlog()),
    ]
    return {"texts": [one.text() for one in variants], "terms": json.dumps([_terms(rule) for rule in rules])}


def read(text):
    """Return how a worker takes a job with this text: it leaves the job alone, fails it, or would write it back so."""
    constraints, requirements = storage_module("jobs.constraints"), storage_module("queues.requirements")
    document = json.loads(text)
    if isinstance(document, list) and not requirements.supported().issuperset(document[0]):
        return {"lacks_feature": True}
    try:
        return {"text": constraints.read(text).text()}
    except ValueError as error:
        return {"error": str(error)}


if __name__ == "__main__":
    django.setup()
    function = {"write": write, "read": read}[sys.argv[1]]
    print(json.dumps([function(item) for item in pickle.loads(Path(sys.argv[2]).read_bytes())]))
