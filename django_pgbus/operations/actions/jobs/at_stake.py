"""Tell the operator what unfinished work is lost by cancelling jobs, purging a queue or discarding parked jobs."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from django.utils.translation import gettext, ngettext, ngettext_lazy

from django_pgbus.operations.reporting import formatting
from django_pgbus.operations.reporting.formatting import counted
from django_pgbus.storage.queues.stats import Count
from django_pgbus.workflows import stats as workflow_stats

UNCOMPENSATED_WORKFLOWS: Final = ngettext_lazy(
    "%(number)s job is a half-finished workflow without a compensation. Nothing will undo its finished steps, "
    "its remaining steps will never run, and its children will be cancelled.",
    "%(number)s jobs are half-finished workflows without compensations. Nothing will undo their finished steps, "
    "their remaining steps will never run, and their children will be cancelled.",
    "count",
)
COMPENSATED_WORKFLOWS: Final = ngettext_lazy(
    "%(number)s job is a half-finished workflow whose compensations will run. Its remaining steps will never "
    "run, and its children will be cancelled.",
    "%(number)s jobs are half-finished workflows whose compensations will run. Their remaining steps will never "
    "run, and their children will be cancelled.",
    "count",
)
BATCH_MEMBERS: Final = ngettext_lazy(
    "%(number)s job belongs to a batch or a parent workflow, which will count it as failed.",
    "%(number)s jobs belong to batches or parent workflows, which will count them as failed.",
    "count",
)
CHAIN_LINKS: Final = ngettext_lazy(
    "%(number)s job is a link of a chain. The rest of the chain will never run.",
    "%(number)s jobs are links of chains. The rest of those chains will never run.",
    "count",
)


def losses(ids: Sequence[int], *, partial: bool = False) -> list[str]:
    """Return sentences on what is lost by cancelling these jobs. With `partial`, `ids` are only some of them."""
    at_stake = workflow_stats.at_stake(ids)
    numbers = (
        (UNCOMPENSATED_WORKFLOWS, at_stake.workflows),
        (COMPENSATED_WORKFLOWS, at_stake.compensated),
        (BATCH_MEMBERS, at_stake.members),
        (CHAIN_LINKS, at_stake.links),
    )
    sentences = [counted(plural)(number) for plural, number in numbers if number]

    has_workflows = at_stake.workflows or at_stake.compensated
    children = workflow_stats.parked_descendants(ids) if has_workflows else Count(0)
    if children.number:
        text = ngettext(
            "%(number)s parked child job will also be cancelled.",
            "%(number)s parked child jobs will also be cancelled.",
            children.number,
        )
        sentences.append(text % {"number": formatting.count(children)})

    if partial or at_stake.partial or children.more:
        sentences.append(
            gettext("Not all jobs were examined. The others may include workflows, batch members and links of chains.")
        )
    return sentences
