"""The previous release reads whatever a job's `constraints` can hold, and would have written the same text."""

import json
import pickle
from typing import Literal

from django_pgbus.concurrency import policy as concurrency
from django_pgbus.limits.rate import policy as rate
from tests.compatibility import declarable
from tests.compatibility.database import run_program
from tests.compatibility.project.stored_rules import read, write
from tests.support.mutations import fails_if, without_code
from tests.support.previous_release import PREVIOUS
from tests.support.previous_release import released as released


def in_release(released, function, items):
    """Call a function of `project/stored_rules.py` for each item, with the code of the release."""
    (file := released / "items.pickle").write_bytes(pickle.dumps(items))
    return run_program("stored_rules", {}, PREVIOUS, function.__name__, str(file), source=released)


def declarable_texts():
    return sorted({text for job in declarable.jobs() for text in write(job)["texts"] if text})


def fields_in(text):
    """Return the stored values by option and field. A flag has no field."""
    document = json.loads(text or "{}")
    options = document[1] if isinstance(document, list) else document
    return {
        (option, field): value
        for option, terms in options.items()
        for field, value in (terms if isinstance(terms, dict) else {"": terms}).items()
    }


def log_on_conflict(monkeypatch):
    """with on_conflict="log" for a limit"""
    choices = (*concurrency.ON_CONFLICT, "log")
    monkeypatch.setattr(concurrency, "OnConflict", Literal[choices])
    monkeypatch.setattr(concurrency, "ON_CONFLICT", choices)


def skip_on_dead_letter(monkeypatch):
    """with a choice that is only in a tuple, for a job whose feature the release supports"""
    monkeypatch.setattr(concurrency, "ON_DEAD_LETTER", (*concurrency.ON_DEAD_LETTER, "skip"))


def longer_periods(monkeypatch):
    """with a higher bound"""
    monkeypatch.setattr(rate, "MAX_PER_SECONDS", rate.MAX_PER_SECONDS * 2)


@fails_if(log_on_conflict, skip_on_dead_letter, longer_periods)
def test_the_previous_release_reads_every_declarable_value(released):
    texts = declarable_texts()
    results = dict(zip(texts, in_release(released, read, texts), strict=True))
    advice = "Store an old value and a new field with a default, or require a new feature."

    assert [text for text, result in results.items() if "error" in result] == [], advice
    assert [text for text in texts if read(text) != {"text": text}] == [], "This code must write back what it reads."
    # The release may drop a field that it does not know. If it drops or changes another, it has misread the job.
    kept = {text: fields_in(result["text"]) for text, result in results.items() if "text" in result}
    known = {field for fields in kept.values() for field in fields}
    assert known
    for text, fields in kept.items():
        assert fields == {field: value for field, value in fields_in(text).items() if field in known}, advice


@fails_if(
    without_code(
        "if (value := getattr(self, name)) != default",
        "if [value := getattr(self, name)]",
        fault="default values are stored too",
    )
)
def test_the_previous_release_writes_the_same_text(released):
    """SQL searches the text, and a release is identified by its terms, so order and spacing count."""
    jobs = declarable.jobs()
    results = zip(jobs, in_release(released, write, jobs), strict=True)
    accepted = [(job, written) for job, written in results if written]

    assert accepted
    for job, written in accepted:
        assert write(job) == written, job
