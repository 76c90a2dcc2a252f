"""Choose the shard of a remote job from its key."""

from __future__ import annotations

import hashlib
import random
from collections.abc import Callable
from typing import Any, Final
from uuid import UUID

from django_pgbus.brokers.config import RemoteConfig
from django_pgbus.exceptions import InvalidKey
from django_pgbus.postgres.keys import key_problem
from django_pgbus.tasks.compat import AnyTask
from django_pgbus.tasks.constraints import _compute_key
from django_pgbus.tasks.payload import Payload

ShardKey = str | int | UUID | Callable[..., str | int | UUID]

# The task options that have a key, each with its decorator.
_KEYED_OPTIONS: Final[dict[str, Any]] = {
    "limit": "limits_concurrency",
    "unique": "ensures_uniqueness",
    "rate": "limits_rate",
    "debounce": "debounce",
}


def shard_of(key: str | int | UUID, shards: int) -> int:
    """
    Return the shard of a key, from 0 to `shards` - 1. This function never changes.

    It is the first 8 bytes of the SHA-256 of `str(key)` in UTF-8, read as a big-endian unsigned integer, modulo `shards`.
    """
    return int.from_bytes(hashlib.sha256(checked_key(key).encode()).digest()[:8], "big") % shards


def checked_key(key: object) -> str:
    """Return a shard key as a string, or raise InvalidKey. Other types are refused because their text may vary."""
    if isinstance(key, bool) or not isinstance(key, (str, int, UUID)):
        raise InvalidKey(f"The key of remote() must be a string, an integer or a UUID, got {type(key).__name__}.")
    text = str(key)
    if problem := key_problem(text):
        raise InvalidKey(f"The key of remote() {problem}.")
    return text


def choose(config: RemoteConfig, path: str, task: AnyTask | None, key: ShardKey | None, call: Payload) -> int:
    """Return the shard of one job. A job that has no key gets a random shard. Raises InvalidKey."""
    if key is not None:
        return shard_of(_called(key, path, call) if callable(key) else key, config.shards)
    keys = {} if task is None else _own_keys(task, call)
    distinct = set(keys.values())
    if (task is None or len(distinct) > 1) and len(config.databases) > 1:
        problem = (
            f"{path} is given as a path, so its uniqueness key and limits are unknown"
            if task is None
            else f"the keys of {' and '.join(keys)} on {path} differ"
        )
        raise InvalidKey(
            f"remote() cannot choose a database of {config.alias!r}: {problem}. Pass key=, a function of the task's "
            "arguments that returns the same value for all jobs that must share a database."
        )
    if len(distinct) == 1:
        return shard_of(distinct.pop(), config.shards)
    return random.randrange(config.shards)  # noqa: S311


def _own_keys(task: AnyTask, call: Payload) -> dict[str, str]:
    return {
        decorator: _compute_key(task, decorator, rule.key, call.args, call.kwargs)
        for option, decorator in _KEYED_OPTIONS.items()
        if (rule := getattr(task, option, None)) is not None
    }


def _called(key: Callable[..., Any], path: str, call: Payload) -> Any:
    try:
        return key(*call.args, **call.kwargs)
    except Exception as error:
        raise InvalidKey(
            f"The key of remote() for {path} could not be computed ({type(error).__name__}). The key function must "
            "accept the task's arguments, which it receives after a round trip through JSON."
        ) from error
