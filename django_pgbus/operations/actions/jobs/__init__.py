"""
The actions on a selection of jobs: retry, run now, cancel, force cancel and requeue. `rerun/` adds "Run again".

`admin/jobs/selection.py` renders them as pages, and `management/cli/changes.py` runs them in a terminal. Both choose the
ids, ask for confirmation, and pass the ids to `JobAction.carry_out()` a batch at a time.
"""

from typing import Final

from django_pgbus.operations.actions.jobs.at_stake import losses
from django_pgbus.operations.actions.jobs.base import (
    Effect,
    HarmlessReason,
    JobAction,
    Outcome,
    Record,
    Tally,
    Terms,
    first_matches,
    left_out,
)
from django_pgbus.operations.actions.jobs.cancel import CANCEL, CANCEL_SERIES, FORCE_CANCEL, UNFINISHED
from django_pgbus.operations.actions.jobs.requeue import REQUEUE, UNREPEATABLE
from django_pgbus.operations.actions.jobs.retry import RETRY, RETRY_OR_RUN
from django_pgbus.operations.actions.jobs.run_now import RUN_NOW

__all__ = [
    "ACTIONS",
    "CANCEL",
    "CANCEL_SERIES",
    "FORCE_CANCEL",
    "REQUEUE",
    "RETRY",
    "RETRY_OR_RUN",
    "RUN_NOW",
    "UNFINISHED",
    "UNREPEATABLE",
    "Effect",
    "HarmlessReason",
    "JobAction",
    "Outcome",
    "Record",
    "Tally",
    "Terms",
    "first_matches",
    "left_out",
    "losses",
]

ACTIONS: Final = {action.name: action for action in (RETRY, RUN_NOW, REQUEUE, CANCEL, FORCE_CANCEL)}
