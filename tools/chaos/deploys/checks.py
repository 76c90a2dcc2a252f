"""Compare what happened during a deploy with what it promises. Each check returns one line for each violation."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterator
from itertools import pairwise
from typing import Final

from django_pgbus.storage.releases.known import CACHE_SECONDS
from tools.chaos.deploys.changes import APART, NEW, OLD, RATE_PERIOD, Code, Subject
from tools.chaos.deploys.plan import FAULTS, Plan
from tools.chaos.deploys.processes import LEASE
from tools.chaos.deploys.records import Records, Run, Sent

CHECKS: Final = (
    "lost",
    "doubled",
    "unwanted",
    "attempts",
    "stranded",
    "stored",
    "over_the_limit",
    "over_the_rate",
    "out_of_order",
    "paused",
    "breaker_closed",
    "slots_missing",
)
ROLLBACK: Final = ("migrate_old", "web_old", "start_old", "stop_new")


class Checker:
    def __init__(self, plan: Plan, records: Records) -> None:
        self.plan, self.records = plan, records
        self.subjects = {subject.name: subject for subject in plan.subjects}
        self.sent = {(sent.subject, sent.number): sent for sent in records.sent}
        self.dead = {reference for _, reference in records.dead}
        self.faults = [step for step in records.steps if step.name in FAULTS]
        self.runs: dict[str, list[Run]] = defaultdict(list)
        self.successes: dict[tuple[str, int], list[Run]] = defaultdict(list)
        for run in sorted(records.runs, key=lambda run: run.began):
            self.runs[run.subject].append(run)
            if not run.failed:
                self.successes[run.subject, run.number].append(run)
        # A worker has finished starting once it has run a job.
        self.working: dict[str, list[tuple[float, float]]] = defaultdict(list)
        jobs = [run for run in records.runs if self.subjects[run.subject].kind != "group"]
        for shift in records.shifts:
            starts = (run.began for run in jobs if run.release == shift.release and run.began > shift.began)
            self.working[shift.release].append((min(starts, default=math.inf), shift.stopping))

    def check(self) -> dict[str, list[str]]:
        return {name.replace("_", "-"): getattr(self, name)() for name in CHECKS}

    def progress(self) -> object:
        """Return a value that changes when work ends. Schedules never stop, so they do not count."""
        return sum(bool(self.successes[key]) for key in self.sent), len(self.dead), self.records.stored

    # What is owed

    def _is_owed(self, sent: Sent) -> bool:
        """Return whether something was declared that must receive this job, event or entry."""
        subject = self.subjects[sent.subject]
        if subject.kind == "handler":
            return any(
                code and sent.topic in code.topics and self._is_in_force(release, sent)
                for release, code in ((OLD, subject.old), (NEW, subject.new))
            )
        if subject.kind == "group":  # The entries of a removed group stay in the stream.
            code = subject.code(self.plan.final)
            return bool(code) and (code.start != "end" or sent.began > self.records.step("migrate_new").ended)
        return True

    def _is_in_force(self, release: str, sent: Sent) -> bool:
        """Return whether a worker of the release ran, or its `migrate` had run and nothing had begun to replace it."""
        step = self.records.step
        if any(since < sent.began and sent.ended < until for since, until in self.working[release]):
            return True
        if release == NEW:
            return step("migrate_new").ended < sent.began and sent.ended < min(step(name).began for name in ROLLBACK)
        return sent.ended < min(step("migrate_new").began, step("start_new").began) or (
            sent.began > step("migrate_old").ended
        )

    def _is_deployed(self, sent: Sent) -> bool:
        """Return whether the final release has the code for this job, event or entry."""
        code = self.subjects[sent.subject].code(self.plan.final)
        return bool(code) and (sent.topic is None or sent.topic in code.topics)

    def _unfinished(self) -> Iterator[Sent]:
        return (sent for key, sent in self.sent.items() if not self.successes[key] and self._is_owed(sent))

    def _describe(self, sent: Sent) -> str:
        step = next((step.name for step in reversed(self.records.steps) if step.began < sent.began), "begin")
        return f"{sent.subject} {sent.number} ({sent.topic or sent.reference}, sent by {sent.release} after {step})"

    def _at(self, run: Run) -> str:
        step = next(step for step in reversed(self.records.steps) if step.began < run.began)
        return f"{run.subject} {run.number} (run by {run.release}, {run.began - step.began:.2f} s into {step.name})"

    # Nothing is lost or doubled

    def stalled(self) -> list[str]:
        """Work whose code is deployed runs before hours have passed."""
        unfinished = (sent for sent in self._unfinished() if sent.reference not in self.dead)
        return [self._describe(sent) for sent in unfinished if self._is_deployed(sent) and not self._may_wait(sent)]

    def _may_wait(self, sent: Sent) -> bool:
        """
        Return whether the work may be stored under a new name whose release has migrated and is still awaited.

        If no new worker has started since `migrate`, a rollback looks like a slow deploy. Even its own `migrate` could be
        that of a restarting container. Such work may then wait until hours have passed.
        """
        migrated, new = self.records.step("migrate_new").ended, self.subjects[sent.subject].new
        if self.plan.final == NEW or migrated == math.inf:
            return False
        has_started = any(shift.release == NEW and shift.began > migrated for shift in self.records.shifts)
        return bool(new and (new.renamed or new.named)) and not has_started

    def lost(self) -> list[str]:
        """
        Work whose code is deployed has run. Other work has run or is a dead letter.

        An event is owed to a handler while a worker declares it, and from its `migrate` on.
        """
        return [
            f"{self._describe(sent)} {'is a dead letter' if sent.reference in self.dead else 'never ran'}"
            for sent in self._unfinished()
            if sent.reference not in self.dead
            or (self._is_deployed(sent) and not self._was_removed(self.subjects[sent.subject], sent))
        ]

    def doubled(self) -> list[str]:
        """Only a fault repeats a run, and not even a fault repeats the writes of a transactional one."""
        repeats = [
            f"{self._at(again)} had run on {first.release}"
            for runs in self.successes.values()
            for first, again in pairwise(runs)
            if not self._has_fault_between(first.began, again.began)
        ]
        return repeats + [
            f"{key} took effect {count} times" for key, count in self.records.effects.items() if count > 1
        ]

    def _has_fault_between(self, since: float, until: float) -> bool:
        return any(since < fault.ended + LEASE and fault.began < until for fault in self.faults)

    def unwanted(self) -> list[str]:
        """Nothing runs for a topic or a schedule that is no longer declared, or for an entry before a group's start."""
        settled, deploy = self.records.step("settled").began, self.records.step(self.plan.steps[0]).began
        found = []
        for run in self.records.runs:
            subject = self.subjects[run.subject]
            code, sent = subject.code(self.plan.final), self.sent.get((run.subject, run.number))
            if subject.kind == "schedule":
                is_unwanted = run.number > settled and not (code and run.argument == code.argument)
            elif sent is None:  # The repeat of an event arrived, but a fault had rolled back the event itself.
                is_unwanted = not (self.faults and subject.kind == "handler")
            elif subject.change == "add_at_end":
                is_unwanted = sent.ended < deploy
            else:
                is_unwanted = sent.began > settled and not self._is_deployed(sent)
            found += [self._at(run)] * is_unwanted
        return found

    def attempts(self) -> list[str]:
        """Waiting uses no attempt. Nor does an outage, if the job's sender and worker both declare a breaker."""
        found = []
        for name, runs in self.runs.items():
            subject, failures = self.subjects[name], defaultdict(int)
            for run in runs:
                sent = self.sent.get((name, run.number))
                faults = sum(fault.began < run.began for fault in self.faults)
                if run.attempt > 1 + failures[run.number] + faults and not self._was_removed(subject, sent):
                    found.append(f"{self._at(run)} was attempt {run.attempt}")
                if run.failed and not (subject.code(sent.release).breaker and subject.code(run.release).breaker):
                    failures[run.number] += 1
        return found

    def _was_removed(self, subject: Subject, sent: Sent | None) -> bool:
        """
        Return whether the job met only workers of a release that had removed its code, before a rollback restored it.

        While only the new release runs, the code that it has removed is really gone. Its jobs may then use attempts and
        become dead letters, even if a rollback follows.
        """
        if subject.new and not (sent and sent.topic and sent.topic not in subject.new.topics):
            return False
        old = [shift for shift in self.records.shifts if shift.release == OLD]
        gaps = [(shift.stopping, following.ready) for shift, following in pairwise(old)]
        return any(
            max(shift.began, since, sent.began if sent else 0) < min(shift.ended, until)
            for shift in self.records.shifts
            if shift.release == NEW
            for since, until in gaps
        )

    def stranded(self) -> list[str]:
        """A day after the deploy, every job has ended."""
        return self.records.left

    def stored(self) -> list[str]:
        """A day after the deploy, the database declares what the running code does. A removed group keeps its cursor."""
        declared = {row for subject in self.plan.subjects for row in self._rows(subject)}
        stored = {
            row for row in self.records.stored if row[0] != "group" or self.subjects[row[1]].code(self.plan.final)
        }
        return [f"{row} is missing" for row in sorted(declared - stored)] + [
            f"{row} is left" for row in sorted(stored - declared)
        ]

    def _rows(self, subject: Subject) -> Iterator[tuple[object, ...]]:
        if not (code := subject.code(self.plan.final)):
            return
        function = subject.function(self.plan.final)
        for topic in code.topics:
            yield "subscription", f"{subject.name}.{topic}", f"@{code.queue}{' idempotent' * code.idempotent}", 1
        if subject.kind == "group":
            yield "group", subject.name, f"shop.streams.{function}{' routed' * code.routed}", 1
        if subject.kind == "schedule":
            yield "schedule", subject.name, f"shop.tasks.{function} {code.every}", 1

    def slots_missing(self) -> list[str]:
        """A schedule of the final release has a job for each slot since it was declared."""
        step, found = self.records.step, []
        for subject in self.plan.subjects:
            if subject.kind != "schedule" or not (code := subject.code(self.plan.final)):
                continue
            if not subject.old:
                since = step("migrate_new").ended
            elif subject.new and subject.new.every != subject.old.every:
                since = step("settled").began - code.every  # A new timing counts from when it is stored.
            else:
                since = min((run.number for run in self.runs[subject.name]), default=step("begin").ended)
            slots = range(math.ceil(since), math.ceil(step("settled").began))
            missing = [slot for slot in slots if slot % code.every == 0 and not self.successes[subject.name, slot]]
            dead = sum(subject.name in task for task, _ in self.records.dead)
            excused = dead if self._was_removed(subject, None) else 0
            if len(missing) > excused:
                found.append(f"{subject.name} lacks {len(missing)} of its slots, from {missing[0] - since:.0f} s on")
        return found

    # Limits hold

    def _allowed(self, subject: Subject, field: str, since: float, until: float) -> float:
        """Return the highest limit that a worker of the subject's queue declared in this time. It may be infinite."""
        is_apart = (subject.old or subject.new).queue == APART
        codes: list[Code | None] = [
            subject.code(shift.release)
            for shift in self.records.shifts
            if shift.began < until and since < shift.ended and (shift.serves_apart or not is_apart)
        ]
        return max((getattr(code, field) or math.inf for code in codes if code), default=math.inf)

    def _share_cap(self, subject: Subject, in_share: list[Run], until: float) -> float:
        """Return the highest cap of a process that may have given these runs their slots, which they keep."""
        earlier = [run.began for run in self.runs[subject.name] if run.began < in_share[0].began]
        slots = (subject.old or subject.new).limit
        # A slot is given at the enqueue, or when one of the last runs ends.
        since = earlier[-slots] if slots and len(earlier) >= slots else -math.inf
        enqueues = [] if subject.kind == "handler" else [self.sent[run.subject, run.number] for run in in_share]
        codes = (subject.code(sent.release) for sent in enqueues if sent.ended > since)
        caps = [code.each or math.inf for code in codes if code]
        return max([self._allowed(subject, "each", since, until), *caps])

    def over_the_limit(self) -> list[str]:
        """A limit or a share's cap holds if all running workers of the queue declare one. The highest counts."""
        found = []
        for subject in self.plan.subjects:
            runs = self.runs[subject.name] if subject.kind in {"limit", "ordered", "handler", "vendor"} else []
            for run in runs:
                active = [other for other in runs if other.began <= run.began < other.ended]
                if len(active) > (allowed := self._allowed(subject, "limit", active[0].began, run.began)):
                    found.append(f"{self._at(run)} made {len(active)} at once, under a limit of {allowed}")
                in_share = [other for other in active if other.share == run.share]
                if len(in_share) > (allowed := self._share_cap(subject, in_share, run.began)):
                    found.append(f"{self._at(run)} made {len(in_share)} at once in its share, under a cap of {allowed}")
        return found

    def over_the_rate(self) -> list[str]:
        """A job starts between its claim and its first line. It counts for a period only if that contains both."""
        found = []
        for subject in self.plan.subjects:
            runs = self.runs[subject.name] if subject.kind == "rate" else []
            for run in runs:
                since = run.began - RATE_PERIOD
                starts = sum(since < other.claimed and other.began <= run.began for other in runs)
                if starts > (allowed := self._allowed(subject, "rate", since, run.began)):
                    found.append(f"{self._at(run)} made {starts} starts in a period, under a limit of {allowed}")
        return found

    def out_of_order(self) -> list[str]:
        """Jobs that were enqueued as ordered start in that order."""
        found = []
        for subject in self.plan.subjects:
            runs = self.runs[subject.name] if subject.kind == "ordered" else []
            runs = [run for run in runs if subject.code(self.sent[run.subject, run.number].release).ordered]
            found += [
                f"{self._at(run)} started after {before.number}"
                for before, run in pairwise(runs)
                if run.number < before.number
            ]
        return found

    def paused(self) -> list[str]:
        """No job of a paused default key runs, under either name of its task."""
        resumed = self.records.step("recover").began
        return [self._at(run) for run in self.records.runs if self.subjects[run.subject].paused and run.began < resumed]

    def breaker_closed(self) -> list[str]:
        """
        During the outage, an open breaker stays open while a worker that declares it runs.

        Another worker trusts its view of the releases for `CACHE_SECONDS`, and so may miss one that has just started.
        """
        steps = [step for step in self.records.steps if step.ended < self.records.step("recover").began]
        found = []
        for before, step in pairwise(steps):
            running = [
                one.release
                for one in self.records.shifts
                if one.ready + CACHE_SECONDS < before.ended and step.ended < one.stopping
            ]
            for key, opened_at in before.open_breakers.items():
                subject = self.subjects[key.rpartition(".")[2].removesuffix("_2")]
                is_declared = any(code and code.breaker for code in map(subject.code, running))
                if subject.kind == "breaker" and is_declared and step.open_breakers.get(key) != opened_at:
                    found.append(f"{key} closed between {before.name} and {step.name}")
        return found
