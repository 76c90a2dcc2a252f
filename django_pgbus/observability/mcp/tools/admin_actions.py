"""The admin actions that `pgbus_why` can suggest. The MCP server never performs them."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final


@dataclass(frozen=True, slots=True, kw_only=True)
class SuggestedAction:
    """An action that an operator can take in the admin, with its page, the permission it requires and its effect."""

    action: str
    page: str
    permission: str
    effect: str


RESUME: Final = SuggestedAction(
    action="Resume",
    page="Queues",
    permission="pgbus.pause_queue",
    effect="Workers start running the jobs in the queue again.",
)
RESUME_KEY: Final = SuggestedAction(
    action="Resume",
    page="Locks",
    permission="pgbus.override_limit",
    effect="The jobs of the key start again. A paused key returns to its declared limit, and an open breaker closes.",
)
RESUME_SHARE: Final = SuggestedAction(
    action="Resume",
    page="Locks",
    permission="pgbus.override_limit",
    effect="The job's share takes its turns again, and returns to its declared limit.",
)
DISCARD: Final = SuggestedAction(
    action="Cancel",
    page="Jobs",
    permission="pgbus.discard_job",
    effect="The job never runs again. If it is running, it is asked to stop. Its batch, if any, counts it as failed.",
)
RUN_NOW: Final = SuggestedAction(
    action="Run now",
    page="Jobs",
    permission="pgbus.run_job_now",
    effect=(
        "The job becomes due now and goes to the end of its queue. Its attempt count does not change. Concurrency "
        "limits still apply, and a paused queue stays paused."
    ),
)
HAND_BACK: Final = SuggestedAction(
    action="Requeue",
    page="Jobs",
    permission="pgbus.hand_back_job",
    effect=(
        "The job is taken from its worker and requeued without counting an attempt. The current run can no longer "
        "store its result, but may continue alongside the new run until its worker notices. Effects outside the "
        "database can then happen twice."
    ),
)
RELEASE: Final = SuggestedAction(
    action="Release",
    page="Locks",
    permission="pgbus.release_slot",
    effect=(
        "Frees the key's slots that are held by jobs that are not running, so that parked jobs can start. A job "
        "that may still be running keeps its slot unless the operator forces the release, which can exceed the "
        "limit."
    ),
)
DISCARD_PARKED: Final = SuggestedAction(
    action="Discard parked jobs",
    page="Locks",
    permission="pgbus.discard_parked",
    effect=(
        "Cancels the jobs that are parked (waiting) for this key. These jobs never run. Workflows that have stored a "
        "step are kept, because their work would stay half done."
    ),
)
DISCARD_LOCK: Final = SuggestedAction(
    action="Release lock",
    page="Locks",
    permission="pgbus.discard_lock",
    effect=(
        "Frees the uniqueness key, so that waiting jobs can start. They may run at the same time as the job that "
        "held it."
    ),
)
REDRIVE: Final = SuggestedAction(
    action="Retry",
    page="Jobs",
    permission="pgbus.redrive_dead_letter",
    effect=(
        "Requeues the job with its attempt count reset. This is rejected while another job holds its uniqueness key."
    ),
)
DISCARD_DEAD: Final = SuggestedAction(
    action="Cancel",
    page="Jobs",
    permission="pgbus.discard_dead_letter",
    effect="The job never runs again.",
)
