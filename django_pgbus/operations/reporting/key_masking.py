"""
Mask sensitive arguments in the names of a job's keys, such as "login-********".

A job stores the masked name in its constraints when it is enqueued. A stored job can lack one, for example if its task
or handler declared the value sensitive only later. This module computes the name from the job's payload.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from functools import cache, partial
from typing import TYPE_CHECKING, Any, Final, NamedTuple, TypeVar

from django.apps import apps

from django_pgbus.concurrency.policy import BoundLimit
from django_pgbus.conf import database
from django_pgbus.exceptions import InvalidPayload
from django_pgbus.limits import concurrency_stats as concurrency_stats
from django_pgbus.operations.reporting.masking import Code, Codes, handler_for_any_topic, masked_payload
from django_pgbus.storage.formats.payload import decode_leniently
from django_pgbus.storage.jobs import constraints
from django_pgbus.storage.queues.requirements import HANDLER_LIMIT
from django_pgbus.tasks.lookup import task_at
from django_pgbus.tasks.masking import MASK, secrets_of
from django_pgbus.tasks.scrubbing import masked_key

if TYPE_CHECKING:
    from django_pgbus.storage.jobs.stats import JobDetails, ListedJob


J = TypeVar("J", "ListedJob", "JobDetails")

# The models of all tables that can contain a job. They are listed by name and not imported, because a project's asgi.py
# imports this module (through the MCP server) before Django is set up.
JOB_MODELS: Final = ("Message", "Delayed", "BlockedExecution", "DeadLetter", "Archived")


class _Job(NamedTuple):
    id: int
    task: str
    constraints: constraints.Constraints


def masked_constraints(jobs: Iterable[tuple[int, str, str | None]]) -> dict[int, str | None]:
    """
    Mask sensitive arguments in the names of jobs' keys and shares.

    Each job is given as (id, task path, constraints), where `constraints` is the JSON column that stores its keys.

    Return {id: masked constraints} for the jobs that changed. Makes one query if any job may have sensitive values.
    """
    jobs_with_keys = [_Job(id, path, constraints.parse_or_empty(text)) for id, path, text in jobs if text is not None]
    may_be_sensitive = cache(_may_be_sensitive)
    sensitive_jobs = [
        job
        for job in jobs_with_keys
        if job.constraints.rules and may_be_sensitive(job.task, is_handler=HANDLER_LIMIT in job.constraints.requires)
    ]
    secrets_by_id = _secrets_of_jobs([job.id for job in sensitive_jobs])

    changed = {}
    for job in sensitive_jobs:
        secrets = secrets_by_id.get(job.id)
        masked = job.constraints.changed(partial(_masked_rule, secrets=secrets))
        if masked != job.constraints:
            changed[job.id] = masked.text()
    return changed


def _may_be_sensitive(path: str, *, is_handler: bool) -> bool:
    """Return whether a task or handler can be imported, and its jobs may have values that are declared sensitive."""
    code = handler_for_any_topic(path) if is_handler else Code("task", task_at(path))
    return bool(code.sensitive)


def masked_jobs(jobs: Sequence[J]) -> list[J]:
    """Return the jobs with sensitive arguments masked in the names of their uniqueness and concurrency keys."""
    changed = masked_constraints((job.id, job.task, job.constraints) for job in jobs)
    return [replace(job, constraints=changed[job.id]) if job.id in changed else job for job in jobs]


def jobs_that_mask_share(jobs: Iterable[tuple[int, str, str]], text: str) -> set[int]:
    """Return the ids of those jobs of the share `text` that mask a part of it. Pass them as to `masked_constraints()`."""

    def with_whole_name(rule: Any) -> Any:
        # A long name is stored cut short, and the secret may be in the rest.
        return replace(rule, share_name=text) if isinstance(rule, BoundLimit) and MASK not in rule.share_name else rule

    @cache
    def uncut(stored: str) -> str | None:
        return constraints.parse_or_empty(stored).changed(with_whole_name).text()

    @cache
    def shows_text(stored: str | None) -> bool:
        limit = constraints.parse_or_empty(stored).get(BoundLimit)
        return limit is not None and limit.share_name == text

    uncut_jobs = [(id, path, uncut(stored)) for id, path, stored in jobs]
    masked = masked_constraints(uncut_jobs)
    return {id for id, _path, stored in uncut_jobs if not shows_text(masked.get(id, stored))}


def key_names_of_jobs(ids: Collection[int]) -> dict[str, str]:
    """Return {stored key: name} for those keys of these jobs that are hashed or masked. Makes at most two queries."""
    jobs = job_columns(ids, "id", "task", "constraints")
    constraints_by_id = {id: text for id, _task, text in jobs}
    constraints_by_id |= masked_constraints(jobs)

    names: dict[str, str] = {}
    for text in constraints_by_id.values():
        for rule in constraints.parse_or_empty(text).rules:
            if rule.name and MASK not in names.get(rule.key, ""):  # Any job that masks the key decides.
                names[rule.key] = rule.name
    return names


def job_columns(ids: Collection[int], *columns: str) -> list[Any]:
    """Return a tuple of these columns for each job, from whichever table holds it, using one query."""
    if not ids:
        return []
    models: Sequence[Any] = [apps.get_model("pgbus", name) for name in JOB_MODELS]
    first, *rest = (model.objects.using(database()).filter(pk__in=ids).values_list(*columns) for model in models)
    return list(first.union(*rest, all=True))


def _secrets_of_jobs(ids: Collection[int]) -> dict[int, list[Any] | None]:
    codes = Codes()
    rows = job_columns(ids, "id", "task", "topic", "event_id", "payload")
    return {id: _secrets(codes.of(path, topic, event_id), payload) for id, path, topic, event_id, payload in rows}


def _secrets(code: Code, payload: str) -> list[Any] | None:
    """Return a job's sensitive values, or None if its payload cannot be decoded."""
    if code.kind != "task":
        masked = masked_payload(code, payload)
        return masked.secrets if masked else None
    try:
        return secrets_of(code.imported, *decode_leniently(payload))
    except InvalidPayload:
        return None


def _masked_rule(rule: Any, secrets: list[Any] | None) -> Any:
    """Return a rule with the secrets masked in its names. If they are unknown (None), each whole name is masked."""
    if isinstance(rule, BoundLimit) and rule.share:
        rule = replace(rule, share_name=MASK if secrets is None else masked_key(rule.share_name, secrets))
    name = rule.name or rule.key
    masked_name = MASK if secrets is None else masked_key(name, secrets)
    return rule if masked_name == name else replace(rule, name=masked_name)
