"""
The overrides of one share of a concurrency key: its cap, which replaces `each`, and its weight.

Each is a row of the overrides. `fragments.share_override()` has its form, and `concurrency/shares_sql.py` applies it.
"""

from __future__ import annotations

from typing import Literal

from django_pgbus.concurrency import key_shapes, share_ids, tenants
from django_pgbus.concurrency.policy import MAX_SHARE_NAME, BoundLimit
from django_pgbus.concurrency.share_ids import Share
from django_pgbus.exceptions import InvalidKey
from django_pgbus.limits.overrides import sql
from django_pgbus.storage.jobs import blocked_executions
from django_pgbus.storage.jobs.constraints import parse_or_empty
from django_pgbus.storage.postgres.keys import StoredKey, stored
from django_pgbus.storage.releases import first_names
from django_pgbus.tasks import default_keys
from django_pgbus.tasks.credentials import is_credential
from django_pgbus.tasks.lookup import MODULES, autodiscover
from django_pgbus.tasks.rules import owner_of_rules
from django_pgbus.tasks.scrubbing import MASK
from django_pgbus.utils.signatures import read_signature


def store(key: str, share: Share, option: Literal["each", "weight"], value: int | None) -> None:
    """Write a share's override, or remove it if `value` is None. Apply the change to the waiting jobs after the commit."""
    if problem := share_ids.share_problem(share):
        raise ValueError(f"share {problem}. Pass what the limit's share_by returns.")
    key = default_keys.meant_by(key, BoundLimit.option)
    if value is not None:
        _refuse_key_without_shares(key)

    stored_key = stored(tenants.meant_by(key))
    text = share if isinstance(share, StoredKey) else share_ids.text_of(share)
    hash = share_ids.hash_of(text)
    row_kind, row_key = share_ids.override_row(stored_key, option, hash)
    if value is None:
        sql.REMOVE.tuples(kind=row_kind, key=row_key)
    else:
        # A weight is only ever shown beside the share's jobs, which have its name.
        name = _name(key, stored_key, hash, text) if option == "each" else ""
        sql.SET.tuples(kind=row_kind, key=row_key, name=name, value=int(value), period=None)

    if option == "each" and value != 0:  # A slot may be free that the share could not have.
        blocked_executions.promote_after_commit([(BoundLimit.waits_for, stored_key)])


def _refuse_key_without_shares(key: str) -> None:
    for kind, name, limit in tenants.declared_limits():
        if limit.share_by is None:
            constant = first_names.of(kind, name) if limit.key is None else key_shapes.constant(name, limit)
            if constant == key:
                raise InvalidKey(
                    f"Expected a concurrency key with shares, but the limit of {name} has no share_by. Add share_by to "
                    "that limit, or change the whole key with set_concurrency_limit() and no share."
                )


def _name(key: str, stored_key: str, hash: str, text: str) -> str:
    """Return the name that operators see while the share has no job. Only an enqueue knows whether it has a secret."""
    for (constraints,) in sql.WAITING_JOB_OF_SHARE.tuples(key=stored_key, share=hash):
        if limit := parse_or_empty(constraints).get(BoundLimit):
            return limit.share_name
    if isinstance(text, StoredKey):
        return ""  # The row keeps the name that it has.
    autodiscover(("tasks", *MODULES), send_signal=False)  # A web process may not have imported the key's limit.
    is_hashed = key == stored_key and key.startswith("sha256:")  # Any limit may have given such a key.
    limits = [declared for declared in tenants.declared_limits() if is_hashed or tenants.may_give(declared, key)]
    return MASK if any(map(_may_share_by_secret, limits)) else text[:MAX_SHARE_NAME]


def _may_share_by_secret(declared: tenants.DeclaredLimit) -> bool:
    if declared.limit.share_by is None:
        return False
    if getattr(owner_of_rules(declared.name), "sensitive", None):
        return True
    try:
        return any(map(is_credential, read_signature(declared.limit.share_by).parameters))
    except (TypeError, ValueError):  # a built-in, such as `str`
        return False
