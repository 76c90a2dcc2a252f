"""
Fake worker processes for the supervisor tests.

Each function is a `main` for the supervisor. It receives its argument as the name of the first queue.
"""

from __future__ import annotations

import atexit
import ctypes
import faulthandler
import os
import signal
import subprocess
import threading
import time
import uuid
from pathlib import Path

from django_pgbus.worker.config import ProcessPlan
from django_pgbus.worker.reports import Reports, watch_supervisor
from django_pgbus.worker.shutdown import ShutdownRequests, ShutdownStage

RUNNING = ("state", {"state": "running"})
ONE_OF_TWO_RUNS = [("claimed", {None: [(1, 3, False, None), (2, 1, True, None)]}), ("started", [1])]


def argument(plan: ProcessPlan) -> str:
    return plan.queue_groups[0].queues[0]


def _begin(reports: Reports, *messages: tuple) -> ShutdownRequests:
    demands = ShutdownRequests()
    demands.install(supervised=True)
    for message in (*messages, RUNNING):
        reports.send(message)
    return demands


def _until(demands: ShutdownRequests, level: ShutdownStage) -> None:
    while demands.wait(60) < level:
        pass


def idle(plan: ProcessPlan, worker: uuid.UUID, supervisor: uuid.UUID, reports: Reports, name: str) -> int:
    """Wait for a drain request, then exit."""
    _until(_begin(reports), ShutdownStage.DRAIN)
    return 0


def busy(plan: ProcessPlan, worker: uuid.UUID, supervisor: uuid.UUID, reports: Reports, name: str) -> int:
    """Hold two jobs until an immediate shutdown is requested, then exit with one still running."""
    _until(_begin(reports, *ONE_OF_TWO_RUNS), ShutdownStage.NOW)
    reports.send(("leaving", 64))
    os._exit(64)


def busy_for_its_grace(plan: ProcessPlan, worker: uuid.UUID, supervisor: uuid.UUID, reports: Reports, name: str) -> int:
    """Hold two jobs for the whole grace period, then exit with one still running."""
    _until(_begin(reports, *ONE_OF_TWO_RUNS), ShutdownStage.DRAIN)
    time.sleep(plan.grace)
    reports.send(("leaving", 64))
    os._exit(64)


def deaf(plan: ProcessPlan, worker: uuid.UUID, supervisor: uuid.UUID, reports: Reports, name: str) -> int:
    """Hold two jobs and ignore all shutdown signals."""
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGQUIT):
        signal.signal(number, signal.SIG_IGN)
    for message in (*ONE_OF_TWO_RUNS, RUNNING):
        reports.send(message)
    Path(argument(plan)).touch()
    while True:
        time.sleep(60)


def ends_with(plan: ProcessPlan, worker: uuid.UUID, supervisor: uuid.UUID, reports: Reports, name: str) -> int:
    """Hold two jobs and end by os._exit, as a job might."""
    _begin(reports, *ONE_OF_TWO_RUNS)
    os._exit(int(argument(plan)))


def returns(plan: ProcessPlan, worker: uuid.UUID, supervisor: uuid.UUID, reports: Reports, name: str) -> int:
    """Report one finished job and exit normally."""
    _begin(reports, ("claimed", {None: [(1, 1, False, None)]}), ("started", [1]), ("ended", [1]))
    return int(argument(plan))


def drains(plan: ProcessPlan, worker: uuid.UUID, supervisor: uuid.UUID, reports: Reports, name: str) -> int:
    """Ask to be replaced, and hold two jobs until a shutdown is requested."""
    _until(_begin(reports, *ONE_OF_TWO_RUNS, ("recycling", True)), ShutdownStage.DRAIN)
    reports.send(("leaving", 64))
    os._exit(64)


def declares(plan: ProcessPlan, worker: uuid.UUID, supervisor: uuid.UUID, reports: Reports, name: str) -> int:
    """Record `plan.restores_subscriptions`, report the declarations as saved if it is set, and exit to be replaced."""
    _note(plan)
    _begin(reports, *([("declared", True)] if plan.restores_subscriptions else []))
    return 66


def dies_once(plan: ProcessPlan, worker: uuid.UUID, supervisor: uuid.UUID, reports: Reports, name: str) -> int:
    """Like `declares()`, but crash before reporting on the first start."""
    if _note(plan) == 1:
        os._exit(3)
    _begin(reports, *([("declared", True)] if plan.restores_subscriptions else []))
    return 66


def _note(plan: ProcessPlan) -> int:
    """Append `plan.restores_subscriptions` to the file named by the argument, and return the file's number of lines."""
    with Path(argument(plan)).open("a+") as file:
        file.write(f"{plan.restores_subscriptions}\n")
        file.seek(0)
        return len(file.readlines())


def times_out(plan: ProcessPlan, worker: uuid.UUID, supervisor: uuid.UUID, reports: Reports, name: str) -> int:
    """Exit as a worker does after a hard timeout."""
    _begin(reports, *ONE_OF_TWO_RUNS, ("timed_out", (1, 2, 7.5)))
    os._exit(65)


def cannot_start(plan: ProcessPlan, worker: uuid.UUID, supervisor: uuid.UUID, reports: Reports, name: str) -> int:
    os._exit(3)


def segfaults(plan: ProcessPlan, worker: uuid.UUID, supervisor: uuid.UUID, reports: Reports, name: str) -> int:
    _begin(reports, *ONE_OF_TWO_RUNS)
    signal.signal(signal.SIGSEGV, signal.SIG_DFL)
    os.kill(os.getpid(), signal.SIGSEGV)
    return 0


def leaves_a_process(plan: ProcessPlan, worker: uuid.UUID, supervisor: uuid.UUID, reports: Reports, name: str) -> int:
    """Start a subprocess that outlives this process and inherits its file descriptors, then crash."""
    helper = subprocess.Popen(["sleep", "60"], close_fds=False)
    Path(argument(plan)).write_text(str(helper.pid))
    _begin(reports, *ONE_OF_TWO_RUNS)
    os._exit(9)


def keeps_the_gil(plan: ProcessPlan, worker: uuid.UUID, supervisor: uuid.UUID, reports: Reports, name: str) -> int:
    """Block all threads with a C call that holds the GIL, until the test opens the FIFO named by the argument."""
    demands = _begin(reports, ("claimed", {None: [(7, 1, False, None)]}), ("started", [7]))

    def a_job_that_calls_c() -> None:
        while ctypes.PyDLL(None).open(argument(plan).encode(), os.O_RDONLY) < 0:
            pass  # A signal interrupted the call.

    thread = threading.Thread(target=a_job_that_calls_c)
    thread.start()
    thread.join()
    reports.send(("ended", [7]))
    while demands.wait(0.05) < ShutdownStage.DRAIN:
        reports.send(RUNNING)
    return 0


def exits_slowly(plan: ProcessPlan, worker: uuid.UUID, supervisor: uuid.UUID, reports: Reports, name: str) -> int:
    """Imitate a slow end of the interpreter, without faulthandler or other threads, until the test opens the FIFO."""
    demands = _begin(reports)

    @atexit.register
    def finalize() -> None:
        faulthandler.unregister(signal.SIGUSR2)
        while ctypes.PyDLL(None).open(argument(plan).encode(), os.O_RDONLY) < 0:
            pass  # A signal interrupted the call.

    while demands.wait(0.05) < ShutdownStage.DRAIN:
        reports.send(RUNNING)
    return 0


def holds_the_gil_for_good(
    plan: ProcessPlan, worker: uuid.UUID, supervisor: uuid.UUID, reports: Reports, name: str
) -> int:
    demands = _begin(reports, ("claimed", {None: [(7, 1, False, None)]}), ("started", [7]))
    threading.Thread(target=ctypes.PyDLL(None).sleep, args=[600]).start()
    _until(demands, ShutdownStage.KILL)
    return 0


def silent(plan: ProcessPlan, worker: uuid.UUID, supervisor: uuid.UUID, reports: Reports, name: str) -> int:
    """Run recursive Python code in many threads without reporting to the supervisor."""
    demands = ShutdownRequests()
    demands.install(supervised=True)

    def a_job_in_python(depth: int = 0) -> None:
        while depth < 40 and demands.stage < ShutdownStage.DRAIN:
            a_job_in_python(depth + 1)
            if depth:
                return

    for _ in range(4):
        threading.Thread(target=a_job_in_python).start()
    for message in (
        ("claimed", {None: [(7, 1, False, None)]}),
        ("started", [7]),
        RUNNING,
    ):  # A test may suspend the process only after this.
        reports.send(message)
    _until(demands, ShutdownStage.DRAIN)
    reports.send(("ended", [7]))
    return 0


def stays_after_its_supervisor(
    plan: ProcessPlan, worker: uuid.UUID, supervisor: uuid.UUID, reports: Reports, name: str
) -> int:
    """Wait for the supervisor to exit, and record in a file that this process noticed."""
    demands = _begin(reports)
    watch_supervisor(lambda: demands.ask(ShutdownStage.DRAIN))
    place = Path(argument(plan))
    place.with_suffix(".pid").write_text(str(os.getpid()))
    _until(demands, ShutdownStage.DRAIN)
    reports.send(RUNNING)  # The supervisor is gone, but sending must not fail.
    place.write_text("drained")
    return 0


def talks_much(plan: ProcessPlan, worker: uuid.UUID, supervisor: uuid.UUID, reports: Reports, name: str) -> int:
    """Report 100,000 jobs, leave the last one unfinished, and crash."""
    demands = _begin(reports)
    batch = 200
    for first in range(0, 100_000, batch):
        ids = list(range(first, first + batch))
        reports.send(("claimed", {None: [(id, 1, False, None) for id in ids]}))
        reports.send(("started", ids))
        reports.send(("ended", ids if first + batch < 100_000 else ids[:-1]))
    demands.close()
    os._exit(1)
