"""The problem of a handler, consumer group or schedule that workers skip, because it seems to have been renamed."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from django.utils.translation import gettext

from django_pgbus.operations.reporting.health.problem import Problem
from django_pgbus.storage.releases import known, lookalikes
from django_pgbus.storage.releases.lookalikes import Lookalike
from django_pgbus.utils.reprs import escaped


def skipped() -> list[Lookalike]:
    """Return the declarations that workers skip."""
    return lookalikes.skipped_by_workers(known.view(fresh=True))


def problems(skipped: Sequence[Lookalike]) -> Iterator[Problem]:
    """Yield a problem for each skipped declaration, which says how to confirm or deny the rename."""
    for lookalike in skipped:
        names = {"old": escaped(lookalike.old), "option": escaped(lookalike.option)}
        cause = gettext("Workers skip it, because it looks like %(old)s under a new name and would repeat work.")
        action = gettext("If you renamed it, give it %(option)s. If it is new, add %(old)s to the setting NOT_RENAMED.")
        yield Problem.about(
            [lookalike.new], code="likely_rename", cause=cause % names, action=action % names, page="worker"
        )
