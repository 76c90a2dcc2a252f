"""Helpers for the races between workflows and their messages."""

from __future__ import annotations

import itertools

from django.db import connection

from django_pgbus import limits_concurrency, task, workflows


@limits_concurrency(to=1, key=lambda key="k": "one")
@task
def limited(key="k"):
    return workflows.receive("it", key=key)


def commit_without_hooks(session):
    """Commit the session's transaction, and return a function that runs its commit hooks later."""

    def detach():
        hooks, connection.run_on_commit = connection.run_on_commit, []
        return hooks

    hooks = session.do(detach)
    session.commit()
    return lambda: [session.do(hook) for _, hook, _ in hooks]


def orders():
    """Yield every interleaving of the three stages of the sender with the three stages of the sleeper."""
    for places in itertools.combinations(range(6), 3):
        yield ["sender" if place in places else "sleeper" for place in range(6)]
