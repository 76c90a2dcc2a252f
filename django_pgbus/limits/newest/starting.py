"""
Decide which claimed job of a `debounce` or `keep_last` key may go on to its limits, and promote those that had to wait.

To merge a key's jobs is to replace the older ones with a newer one, their successor. A successor can take over the claim of
a job that it replaces. This precedes all other checks of a claim, so that they see the successor.

A key's jobs are read in pages, oldest first. If a key has only the claimed job, that takes one statement, and
one more if the job has `expires`.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from django_pgbus import signals
from django_pgbus.concurrency.policy import BoundLimit
from django_pgbus.conf import get_settings
from django_pgbus.limits import parking
from django_pgbus.limits.debounce.policy import BoundDebounce
from django_pgbus.limits.newest import expiring, reading, sql
from django_pgbus.limits.newest.choosing import Chooser, ahead_of
from django_pgbus.limits.newest.reading import WAITS_FOR, Job, Key, Page, key_while_running
from django_pgbus.limits.newest.replacing import Replaced, replace_older
from django_pgbus.limits.rate.policy import BoundRate
from django_pgbus.storage.jobs import blocked_executions, constraints
from django_pgbus.storage.jobs.blocked_executions import ParkRequest
from django_pgbus.storage.jobs.claim import lock_leased
from django_pgbus.storage.jobs.constraints import Bound
from django_pgbus.storage.jobs.end import end
from django_pgbus.storage.jobs.outcomes import PickedUp, ReadyRow
from django_pgbus.storage.postgres import retrying
from django_pgbus.storage.postgres.idle_transactions import atomically
from django_pgbus.storage.postgres.timeouts import all_or_each
from django_pgbus.storage.queues.message import Delivery

# Merging occupies the consumer thread, which claims for all queues. So it pauses after this long, and the jobs with more to
# merge count as contested: the worker keeps their claims, and soon tries again.
MAX_MERGE_SECONDS: Final = 0.5
# Such a job keeps a thread from other jobs. At this share of a lease after its claim, it runs although newer jobs are left.
MAX_LEASE_SHARE: Final = 0.25
# A newer job cannot replace a claimed one while it is locked, for example by another worker's claim. The claimed job waits
# for that lock until this long after its claim, and then runs without being replaced.
MAX_LOCK_WAIT_SECONDS: Final = 1.0


def choose_among_claimed(deliveries: Sequence[Delivery]) -> PickedUp:
    """
    Replace and park claimed jobs, so that at most one of each key goes on. The result lists the others, and the successors.

    Merging, parking and marking dead letters are separate transactions.

    Locks: messages, delayed, dead_letters, semaphore_slots, blocked_executions, uniqueness_keys.
    """
    claims = _Claims(deliveries)
    if not claims.key_by_job:
        return claims.picked

    seconds = min(MAX_MERGE_SECONDS, _max_seconds_since_claim())
    unfinished = reading.merge_in_pages(claims.keys(), claims.merge_or_decide, seconds)
    for pages in reading.pages_of(claims.keys()):
        claims.decide(pages, unfinished)
    claims.store_decisions()
    return claims.picked


def _max_seconds_since_claim() -> float:
    return get_settings().VISIBILITY_TIMEOUT * MAX_LEASE_SHARE


class _Claims:
    """The claimed `debounce` and `keep_last` jobs that may yet be replaced or parked."""

    def __init__(self, deliveries: Sequence[Delivery]) -> None:
        self.picked = PickedUp()
        self.key_by_job = {
            job: key for job in deliveries if (key := Key.of(job.task, constraints.parse_or_empty(job.constraints)))
        }
        self._to_park: dict[Delivery, Bound] = {}
        self._new_payloads: dict[Delivery, str] = {}
        self._newer_by_dead_id: dict[int, int] = {}

    def keys(self) -> set[Key]:
        """Return the keys of the jobs."""
        return set(self.key_by_job.values())

    def merge_or_decide(self, pages: Mapping[Key, Page]) -> set[Key]:
        """Merge the pages, and decide about the jobs of the unchanged ones. Return the keys that must be read again."""
        to_read_again = self._merge(pages) | self._keys_with_hidden_overtaker(pages)
        self.decide({key: page for key, page in pages.items() if key not in to_read_again})
        return to_read_again

    def _keys_with_hidden_overtaker(self, pages: Mapping[Key, Page]) -> set[Key]:
        """Return the keys whose claimed job may overtake older ones, but would only be found on a longer page."""
        return {key for job, key in self.key_by_job.items() if key in pages and _may_overtake_page(job, pages[key])}

    def _merge(self, pages: Mapping[Key, Page]) -> set[Key]:
        """Replace the jobs of these pages, and return the keys that have changed and still have a claimed job."""
        # A job counts as claimed only under this worker's own claim, which may have been lost meanwhile.
        own = {(job.id, job.delivery, job.claimed_at) for job in self.key_by_job}
        claimed = {job.id for page in pages.values() for job in page.jobs if _identity(job) in own}
        chooser = Chooser(claimed=claimed, paused=reading.paused_limits(pages.values()))
        pages = {key: page for key, page in pages.items() if len(page.jobs) > 1 and chooser.merges(page.jobs)}
        if not pages:
            return set()

        def may_postpone(page: Page) -> bool:
            first = next(job for job in page.jobs if not job.row.is_running)
            return first.id in claimed and _seconds_since_claim(first) < MAX_LOCK_WAIT_SECONDS

        # The merge may delete the rows of claimed jobs, which the heartbeat would report as lost leases. So mark all these
        # jobs as ended for now, and afterwards unmark those that this worker still has.
        affected = [job for job, key in self.key_by_job.items() if key in pages and not job.ended]
        for job in affected:
            job.ended = True
        try:
            result = atomically(lambda: replace_older(pages, chooser, may_postpone))
            self._record(result)
        finally:
            for job in affected:
                job.ended = job not in self.key_by_job and job not in self.picked.contested
        result.report()
        return result.keys & self.keys()

    def _record(self, result: Replaced) -> None:
        """Move the postponed and replaced jobs to `picked`, and track the successors that have taken over their claims."""
        replaced_ids = {job.id for merge in result.merges for job in merge.replaced}
        moved_ids = {row.id for row in result.claims.values()}
        for job, key in list(self.key_by_job.items()):
            if key in result.postponed:
                self.picked.contested.append(job)
            elif job.id in replaced_ids or job.id in moved_ids:
                self.picked.replaced.append(job)
            else:
                continue
            del self.key_by_job[job]
            if row := result.claims.get(job.id):
                successor = _successor_of(job, row)
                self.picked.successors.append(successor)
                self.key_by_job[successor] = key

    def decide(self, pages: Mapping[Key, Page], unfinished: Collection[Key] = ()) -> None:
        """Decide which claimed jobs of these keys go on, and which must wait. `unfinished` keys have more to merge."""
        can_expire: list[tuple[Delivery, Key, Job, Job | None]] = []
        for delivery, key in [(delivery, key) for delivery, key in self.key_by_job.items() if key in pages]:
            del self.key_by_job[delivery]
            page = pages[key]
            job = next((job for job in page.jobs if job.id == delivery.id), None)
            if job is None and page.is_full:  # All jobs of the page are older.
                self._to_park[delivery] = _wait_for_older(key)
                if payload := expiring.payload_far_behind(delivery, page.jobs[0]):
                    self._new_payloads[delivery] = payload
                continue
            if job is None or _identity(job) != delivery.token:
                continue  # This worker has lost the claim. It finds that out when it tries to take the job's key.

            if ahead := ahead_of(job, page.jobs):
                self._to_park[delivery] = _wait_behind(ahead, job, key)
            elif key in unfinished and self._may_merge_on(delivery, job):
                self.picked.contested.append(delivery)
            else:
                # The job may go on. If it has just replaced older jobs, its row now has their attempts and errors.
                delivery.attempts, delivery.errors = job.row.attempts, job.row.errors
                self._newer_by_dead_id |= {id: job.id for id in page.died_at if id < job.id}
            if job.options.expires is not None:
                can_expire.append((delivery, key, job, ahead))

        if can_expire:
            runs = expiring.ended_runs({job: key for _, key, job, _ in can_expire}, pages)
            for delivery, key, job, ahead in can_expire:
                self._set_payload(delivery, job, expiring.payload_at_claim(job, ahead, runs[key]))

    def _may_merge_on(self, delivery: Delivery, job: Job) -> bool:
        return delivery in self.picked.successors and _seconds_since_claim(job) < _max_seconds_since_claim()

    def _set_payload(self, delivery: Delivery, job: Job, payload: str) -> None:
        if payload != job.row.payload:
            self._new_payloads[delivery] = payload
        if payload != delivery.payload:
            delivery.payload = payload
            delivery.too_late = False  # A rate limit may have judged the job by its former deadline.

    def store_decisions(self) -> None:
        """Park the jobs that must wait for another of their key, and mark the dead letters that the others supersede."""
        if payloads := {job.id: payload for job, payload in self._new_payloads.items() if job not in self._to_park}:
            retrying(lambda: expiring.store(payloads))
        if self._to_park:
            self._park(self._to_park)
        if newer := self._newer_by_dead_id:
            retrying(lambda: sql.MARK_SUPERSEDED.execute(ids=list(newer), newer_ids=list(newer.values())))

    def _park(self, awaited: Mapping[Delivery, Bound]) -> None:
        def transition(jobs: Sequence[Delivery], lock_timeout: str | None) -> set[Delivery]:
            leased = lock_leased(jobs, lock_timeout)
            expiring.store({job.id: self._new_payloads[job] for job in leased if job in self._new_payloads})
            limits = {job: constraints.parse_or_empty(job.constraints).get(BoundLimit) for job in leased}
            results = parking.park([ParkRequest(job, awaited[job], limits[job]) for job in leased])
            end(result.as_ended(id) for id, result in results.items())  # This frees a key that was reserved for a job.
            return leased

        for jobs, leased in all_or_each(list(awaited), transition):
            if leased is None:
                self.picked.contested += jobs
                continue
            for job in jobs:
                job.ended = True
                (self.picked.parked if job in leased else self.picked.lost).append(job)

        if parked := self.picked.parked:
            # The job ahead may have ended before this commit, when it could not yet see that these are waiting.
            blocked_executions.promote_after_commit({(awaited[job].waits_for, awaited[job].key) for job in parked})
            signals.jobs_parked.send_robust(sender=None, count=len(parked))


def _identity(job: Job) -> tuple[int, int, int | None]:
    return job.id, job.row.delivery, job.row.claimed_at


def _may_overtake_page(claimed: Delivery, page: Page) -> bool:
    is_on_longer_page = page.can_grow and page.jobs[-1].id < claimed.id
    return is_on_longer_page and any(
        job.row.batch_id is None and (job.row.queue != claimed.queue or job.row.priority < claimed.level.priority)
        for job in page.jobs
    )


def _seconds_since_claim(job: Job) -> float:
    return float(job.row.now - job.claimed_at)


def _wait_behind(ahead: Job, job: Job, key: Key) -> Bound:
    """Return the rule to park a job for. If `ahead` runs with the job's uniqueness key, it waits like any unique job."""
    own_key = key_while_running(job.rules)
    holds_own_key = ahead.row.is_running and key_while_running(ahead.rules) == own_key
    # The wait for a uniqueness key turns into one for a slot without a claim, which must restart the job's `expires`.
    needs_claim_before_slot = job.options.expires is not None and job.rules.get(BoundLimit)
    return own_key if own_key and holds_own_key and not needs_claim_before_slot else _wait_for_older(key)


def _wait_for_older(key: Key) -> Bound:
    return BoundDebounce(key=key.key, name="")


def _successor_of(claimed: Delivery, row: Any) -> Delivery:
    """Return the claim that a successor has taken over. It gets the rate token too, if it has the same rate limit."""
    own_values = {name: value for name, value in row._asdict().items() if name != "priority"}
    successor = replace(
        claimed,
        **own_values,
        level=claimed.level._replace(priority=row.priority),
        ended=False,
        too_late=False,
        superseded=False,
        rate_token=None,
        states={},
    )
    claimed_rate, rate = (constraints.parse_or_empty(job.constraints).get(BoundRate) for job in (claimed, successor))
    if rate == claimed_rate:
        successor.rate_token, claimed.rate_token = claimed.rate_token, None
    return successor


def promote(awaited_keys: Sequence[str]) -> int:
    """
    Move the jobs that are parked behind an older job to their queues if none is ahead any more, and return the count.

    Pass one of `blocked_executions.pages_of_keys()`. Locks: blocked_executions (skipping).
    """
    next_jobs = set()
    for page in reading.pages_with_parked(awaited_keys):
        free_jobs = (job for job in page.jobs if job.row.waits_for == WAITS_FOR and not ahead_of(job, page.jobs))
        if job := next(free_jobs, None):
            next_jobs.add((job.id, job.row.version))
    if not next_jobs:
        return 0

    def transition() -> list[ReadyRow]:
        # The jobs were read without locks, so move only those whose row still has the same version.
        locked = sql.LOCK["blocked_executions"].tuples(ids=[id for id, _ in next_jobs])
        return blocked_executions.move_to_queues(sorted(id for id, _ in next_jobs.intersection(locked)))

    return blocked_executions.announce(atomically(transition))
