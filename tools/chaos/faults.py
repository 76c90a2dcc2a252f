"""
The faults that affect the workers, the server and the connections between them.

Each fault is recorded with the affected processes, and the database's time before and after it. A lasting fault ends
when its time is over. Other faults may happen meanwhile, but only one fault of the proxy is active at a time.
"""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Callable, Iterable
from typing import Any, Final

from django.db import connection

from django_pgbus.tasks import lifecycle
from tests.processes.support.harness import JOBS, alive, execute, terminate, until
from tests.processes.support.server import Server
from tools.chaos.bystanders import Silence
from tools.chaos.causes import FOR_GOOD, RESTARTS, TERMINATIONS
from tools.chaos.deck import NOTE, WAY, Deck, Lasting, now
from tools.chaos.fleet import LEASE, PROCESSES, SKEW, Fleet, Member
from tools.chaos.producers import QUEUES
from tools.chaos.recording import patiently
from tools.chaos.silent_workers import SilentWorker
from tools.chaos.tables import CHILD

LONGER: Final = LEASE + 2.5  # than a lease
PATIENCE: Final = 120.0  # seconds until a worker that was asked to end has, on a machine that others use
UNREACHABLE: Final = "The database cannot be reached"
BUSY: Final = "SELECT pid FROM chaos_runs WHERE ended IS NULL ORDER BY run"


class Faults(Deck):
    """Every fault, as a method."""

    def __init__(self, fleet: Fleet, server: Server, seed: int, names: Iterable[str] | None = None) -> None:
        wanted = list(FAULTS if names is None else names)
        if fleet.library is None:
            wanted = [name for name in wanted if name != "skew"]
        if fleet.pool != "process":
            wanted = [name for name in wanted if name not in {"kill_pool_child", "kill_template"}]
        super().__init__(seed, {name: getattr(self, name) for name in wanted})
        self.names = wanted  # A name that is given several times is in the deck that often.
        self.fleet, self.server = fleet, server
        self.wrong: list[str] = []  # workers that ended by themselves, or did not when they were asked to
        self.revived = 0
        self.silences: list[Silence] = []

    def must_wait(self, name: str, lasting: Lasting) -> bool:
        """Also keep away the faults that would wake a silent worker, or end its transactions for it."""
        if lasting.name in FOR_GOOD:
            return name in FOR_GOOD | RESTARTS | TERMINATIONS
        if name in FOR_GOOD:
            is_on_its_host = lasting.name in WAY or not set(lasting.pids).isdisjoint(self.fleet.proxied())
            return is_on_its_host or lasting.name == "kill_supervisor"  # Its orphans may still use the proxy.
        return super().must_wait(name, lasting)

    def revive(self) -> None:
        """Restart workers that exited. That is allowed only if the database was down when they started."""
        if self.fleet.pool == "process":
            self.fleet.pools.look()
        for member in self.fleet.members:
            if (code := member.worker.process.poll()) is not None:
                self.revived += 1
                if UNREACHABLE not in member.worker.log:
                    self.wrong.append(f"{member.name} ended with {code}: {member.worker.log[-300:]!r}")
                self.fleet.start(member)

    # --- processes --------------------------------------------------------------------------------------

    def _kill(self, pids: list[int]) -> None:
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        until(lambda: not any(alive(pid) for pid in pids))
        for pid in pids:
            patiently("INSERT INTO chaos_kills (pid) VALUES (%s)", pid)

    def kill_child(self) -> Any:
        """Send SIGKILL to one worker process."""
        children = self.fleet.children()
        pids = [self.random.choice(children)] if children else []
        self._kill(pids)
        return (pids,)

    def kill_pool_child(self) -> Any:
        """Kill a child of a process pool: mostly one that is running a job, otherwise any."""
        self.fleet.pools.look()
        children = self.fleet.pools.children
        busy = [pid for (pid,) in patiently(BUSY) if pid in children] if self.random.random() < 0.7 else []
        pids = [self.random.choice(busy or sorted(children))] if children else []
        self._kill(pids)
        for pid in pids:
            patiently(CHILD, pid, children[pid])
        return (pids,)

    def kill_template(self) -> Any:
        """Kill a template. Its worker process is then replaced, which no job may notice."""
        self.fleet.pools.look()
        templates = self.fleet.pools.templates
        pids = [self.random.choice(sorted(templates))] if templates else []
        self._kill(pids)
        return [templates[pid] for pid in pids], pids

    def kill_worker(self) -> Any:
        """Send SIGKILL to a supervisor and its processes, and start the worker again."""
        member = self.random.choice(self.fleet.members)
        pids = member.pids()
        os.kill(member.worker.pid, signal.SIGKILL)  # first, so that nobody starts children meanwhile
        member.worker.process.wait()
        self._kill(pids)
        self.fleet.start(member)
        return pids, member.name

    def kill_supervisor(self) -> Any:
        """Kill only a supervisor. Its processes must notice and shut down."""
        member = self.random.choice(self.fleet.members)
        pids = member.pids()
        os.kill(member.worker.pid, signal.SIGKILL)
        member.worker.process.wait()
        self.fleet.start(member)

        def end() -> None:
            deadline = time.monotonic() + PATIENCE
            while left := [pid for pid in pids if alive(pid)]:
                if time.monotonic() > deadline:
                    self.wrong.append(
                        f"processes {left} of {member.name} outlived their supervisor by {PATIENCE:.0f} s"
                    )
                    self._kill(left)
                self.end()  # what they wait for may be such a fault
                time.sleep(0.05)

        return pids, member.name, LONGER, end

    def _stop(self, pids: list[int], detail: str, seconds: float = LONGER) -> Any:
        _signal(pids, signal.SIGSTOP)
        return pids, detail, seconds, lambda: _signal(pids, signal.SIGCONT)

    def stop_child(self) -> Any:
        """Suspend a worker process for one and a half leases."""
        children = self.fleet.children()
        return self._stop([self.random.choice(children)] if children else [], "")

    def stop_briefly(self) -> Any:
        """Suspend a worker process for less than a lease."""
        children = self.fleet.children()
        return self._stop([self.random.choice(children)] if children else [], "", 0.5)

    def stop_worker(self) -> Any:
        """Suspend a supervisor and its processes for one and a half leases."""
        member = self.random.choice(self.fleet.members)
        return self._stop(member.pids(), member.name)

    def freeze_for_good(self) -> Any:
        """Freeze a worker inside one of our transactions. Its supervisor freezes too, or it might end the process."""
        return self._silence("freeze_for_good")

    def vanish(self) -> Any:
        """Let a worker's host vanish inside a transaction of the user's code. Not even keepalives are answered."""
        return self._silence("vanish")

    def _silence(self, fault: str) -> Any:
        """
        Silence the proxied worker for good, and start a replacement behind a new proxy.

        The fault lasts until the server has ended the silent worker's bounded transactions, or they are two leases
        overdue.
        """
        self.revive()
        (member,) = (member for member in self.fleet.members if member.proxied)
        silent, pids = SilentWorker(fault, member.worker, self.fleet.proxy), member.pids()
        silent.catch(self.random, self.end)
        pids += member.pids()
        self.silences.append(silent.silence)
        if fault == "vanish":
            silent.proxy.vanish()
            self._kill(silent.processes())
        self.fleet.replace_host(member)

        def end() -> None:
            self._kill(silent.processes())
            silent.worker.process.wait()
            silent.proxy.close()

        return pids, member.name, silent.is_over, end

    def _replace(self, member: Member) -> list[int]:
        """Stop a worker as a deploy does, and start it with its current configuration."""
        pids = member.pids()
        _signal(pids, signal.SIGCONT)  # one that is stopped hears nothing
        member.worker.send(signal.SIGTERM)
        deadline = time.monotonic() + PATIENCE
        while member.worker.process.poll() is None:
            self.end()  # what it waits for may be such a fault
            if time.monotonic() > deadline:
                self.wrong.append(f"{member.name} did not end within {PATIENCE:.0f} s")
                self._kill(pids)
            time.sleep(0.05)
        self.fleet.start(member)
        return pids

    def skew(self) -> Any:
        """Restart the skewed worker with the opposite clock offset."""
        member = self.fleet.members[-1]
        member.skew = -SKEW if member.skew > 0 else SKEW
        return self._replace(member), f"{member.name} {member.skew:+d} s"

    def deploy(self) -> Any:
        """Replace each worker in turn with a version that lacks a task. The next deploy restores the task."""
        version = "both"
        if all(member.version == "both" for member in self.fleet.members):
            version = self.random.choice(("before", "after"))
        pids = []
        for member in self.fleet.members:
            member.version = version
            pids += self._replace(member)
        return pids, version

    def calm(self) -> None:
        """End all faults, and restore the version that has every task."""
        while any(lasting.name in FOR_GOOD for lasting in self.lasting):
            self.end()  # Only the server may end a silent worker's transactions.
            time.sleep(0.05)
        self.end(all_of_them=True)
        for member in self.fleet.members:
            if member.version != "both":
                member.version = "both"
                after = now()
                pids = self._replace(member)
                patiently(NOTE, "deploy", pids, after, "both, in the end")
        self.revive()
        for member in self.fleet.members:
            until(lambda member=member: len(member.worker.children()) == PROCESSES, 60)

    # --- the server -------------------------------------------------------------------------------------

    def restart(self) -> Any:
        """Stop PostgreSQL as in a crash, and start it up to two seconds later."""
        return self._restart("immediate")

    def restart_cleanly(self) -> Any:
        """Restart PostgreSQL with a fast shutdown."""
        return self._restart("fast")

    def _restart(self, mode: str) -> Any:
        self.server.stop(mode)
        time.sleep(self.random.uniform(0, 2))
        self.server.start()
        return (self.fleet.children(),)

    def _terminate(self, like: str) -> Any:
        """Call `pg_terminate_backend()` for the workers' sessions whose name matches."""
        return self.fleet.children(), f"{terminate(like)} sessions"

    def end_job_sessions(self) -> Any:
        return self._terminate(JOBS)

    def end_pgbus_sessions(self) -> Any:
        return self._terminate("pgbus %")

    def end_listen_session(self) -> Any:
        return self._terminate("pgbus listen")

    def end_some_sessions(self) -> Any:
        """End the sessions of one worker thread, or those of all threads and jobs together."""
        names = self.random.choice((["pgbus completer"], ["pgbus consumer"], ["pgbus heart"], ["pgbus %", JOBS]))
        return self.fleet.children(), f"{sum(map(terminate, names))} sessions of {names}"

    def slow_wal(self) -> Any:
        """Let each commit wait for a tenth of a second before it is flushed."""
        self._configure(commit_delay="100000", commit_siblings="0")
        return self.fleet.children(), "", 5.0, lambda: self._configure(commit_delay="0", commit_siblings="5")

    @staticmethod
    def _configure(**options: str) -> None:
        for name, text in options.items():
            patiently(f"ALTER SYSTEM SET {name} = {text}")
        patiently("SELECT pg_reload_conf()")

    # --- the way ----------------------------------------------------------------------------------------

    def drop(self) -> Any:
        """Reset all connections through the proxy."""
        return self.fleet.proxied(), f"{self.fleet.proxy.drop()} connections"

    def _proxied_after(self, end: Callable[[], None]) -> Callable[[], list[int]]:
        """Wrap the end of a fault so that it returns the proxied processes, including those started meanwhile."""

        def over() -> list[int]:
            end()
            return self.fleet.proxied()

        return over

    def refuse(self) -> Any:
        """Reset all connections through the proxy, and refuse new ones for up to three seconds."""
        self.fleet.proxy.refuse()
        return self.fleet.proxied(), "", self.random.uniform(1, 3), self._proxied_after(self.fleet.proxy.admit)

    def delay(self) -> Any:
        """Add 50 to 250 ms of latency in both directions."""
        self.fleet.proxy.delay = self.random.uniform(0.05, 0.25)

        def end() -> None:
            self.fleet.proxy.delay = 0.0

        return self.fleet.proxied(), f"{self.fleet.proxy.delay:.2f} s", 5.0, self._proxied_after(end)

    def stall(self) -> Any:
        """Forward nothing for longer than a lease, then forward what was held back."""
        self.fleet.proxy.stall()
        return self.fleet.proxied(), "", LONGER, self._proxied_after(self.fleet.proxy.flow)

    def stall_and_reset(self) -> Any:
        """Forward nothing for longer than a lease, then reset the connections."""
        self.fleet.proxy.stall()

        def end() -> None:
            self.fleet.proxy.drop()
            self.fleet.proxy.flow()

        return self.fleet.proxied(), "", LONGER, self._proxied_after(end)

    def cut(self) -> Any:
        """Reset each connection in the middle of a reply."""
        self.fleet.proxy.cut()
        return self.fleet.proxied(), "", 1.0, self._proxied_after(self.fleet.proxy.mend)

    # --- an operator ------------------------------------------------------------------------------------

    def pause(self) -> Any:
        """Pause a queue for five seconds."""
        queue = self.random.choice(QUEUES)
        lifecycle.pause_queue(queue)
        return [], queue, 5.0, lambda: _patiently_resume(queue)


FAULTS: Final[dict[str, Callable[[Faults], Any]]] = {
    fault.__name__: fault
    for fault in (
        Faults.kill_child,
        Faults.kill_pool_child,
        Faults.kill_template,
        Faults.kill_worker,
        Faults.kill_supervisor,
        Faults.stop_child,
        Faults.stop_briefly,
        Faults.stop_worker,
        Faults.freeze_for_good,
        Faults.vanish,
        Faults.skew,
        Faults.deploy,
        Faults.restart,
        Faults.restart_cleanly,
        Faults.end_job_sessions,
        Faults.end_pgbus_sessions,
        Faults.end_listen_session,
        Faults.end_some_sessions,
        Faults.slow_wal,
        Faults.drop,
        Faults.refuse,
        Faults.delay,
        Faults.stall,
        Faults.stall_and_reset,
        Faults.cut,
        Faults.pause,
    )
}


def _signal(pids: list[int], number: int) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


def _patiently_resume(queue: str) -> None:
    for _ in range(100):
        with contextlib.suppress(Exception):
            lifecycle.resume_queue(queue)
            return
        connection.close()
        time.sleep(0.1)
    execute("SELECT 1")
    lifecycle.resume_queue(queue)
