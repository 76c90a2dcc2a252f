"""The supervisor recovers the jobs of real processes that end in every way, and replaces the processes."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import textwrap
import time
from contextlib import closing, contextmanager
from multiprocessing import heap
from pathlib import Path
from unittest import mock

import pytest

from django_pgbus import signals
from django_pgbus.worker.config import WorkerPlan
from django_pgbus.worker.shutdown import SAME_REQUEST_SECONDS, ShutdownRequests, ShutdownStage
from django_pgbus.worker.supervisor import supervisor as supervisor_module
from django_pgbus.worker.supervisor import watchdog
from django_pgbus.worker.supervisor.exit_codes import StartFailures
from django_pgbus.worker.supervisor.reported_state import HeldJob, TimedOut
from django_pgbus.worker.supervisor.supervisor import Supervisor
from tests.processes.support.harness import alive
from tests.worker.plans import process_plan
from tests.worker.supervising import Recorder, running, until

HELD = [HeldJob(1, 3, True, False), HeldJob(2, 1, False, True)]


pytestmark = [pytest.mark.usefixtures("_light_children"), pytest.mark.processes]


@pytest.mark.skipif(sys.platform != "linux", reason="Other systems need a temporary file.")
def test_a_process_starts_without_a_writable_folder(monkeypatch, tmp_path):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path / "missing"))
    monkeypatch.setattr(heap.Arena, "_dir_candidates", [str(tmp_path / "missing")], raising=False)
    monkeypatch.setattr(heap.BufferWrapper, "_heap", heap.Heap())
    with running("idle") as run:
        run.child()
        assert run.stop() == 0


def test_the_supervisor_gives_up_if_it_cannot_create_a_process(monkeypatch):
    monkeypatch.setattr(supervisor_module, "SupervisedProcess", mock.Mock(side_effect=PermissionError("the reason")))
    monkeypatch.setattr(supervisor_module, "FIRST_RESTART_BACKOFF_SECONDS", 0.001)
    starts, wishes = StartFailures(lambda: wishes.ask(ShutdownStage.DRAIN)), ShutdownRequests()
    plan = WorkerPlan(process=process_plan(), name="w", processes=2)
    with closing(wishes):
        Supervisor(plan, shutdown=wishes, repairer=Recorder(), start_failures=starts).run()
    assert "the reason" in starts.failure


def test_a_stop_drains_every_process_and_starts_none():
    with running("idle", processes=2) as run:
        until(lambda: len([c for c in run.children if c.reported.phase == "running"]) == 2)
        assert run.stop() == 0

    assert [
        (end["name"], end["code"], end["ending"], end["restart"]) for end in sorted(run.ends, key=lambda e: e["name"])
    ] == [
        ("w:0", 0, "done", None),
        ("w:1", 0, "done", None),
    ]
    assert len(run.starts) == 2
    assert run.recorder.calls == []


def test_jobs_left_after_the_grace_period_are_requeued_once_the_process_is_gone():
    with running("busy_for_its_grace", grace=0.3) as run:
        pid = run.child().pid
        until(lambda: run.child().reported.running == [1])
        assert run.stop() == 0

    assert not Path(f"/proc/{pid}").exists()
    assert run.recorder.calls == [("hand_back", HELD)]


def test_the_second_shutdown_request_stops_at_once():
    with running("busy", grace=600.0) as run:
        until(lambda: run.child().reported.running == [1])
        run.wishes.ask(ShutdownStage.DRAIN)
        until(lambda: run.supervisor.stage == ShutdownStage.DRAIN)
        assert run.stop(ShutdownStage.NOW) == 0

    assert [end["ending"] for end in run.ends] == ["stopped"]
    assert run.recorder.calls == [("hand_back", HELD)]


def test_an_unresponsive_process_is_killed_only_after_its_grace_period_and_a_margin(monkeypatch, tmp_path):
    monkeypatch.setattr(supervisor_module, "SHUTDOWN_MARGIN_SECONDS", 0.3)
    with running("deaf", argument=str(tmp_path / "deaf"), grace=0.7) as run:
        run.child()
        began = time.monotonic()
        assert run.stop() == 0
        took = time.monotonic() - began

    assert took >= 0.7 + 0.3
    assert [(end["code"], end["ending"]) for end in run.ends] == [(-signal.SIGKILL, "stopped")]
    assert run.recorder.calls == [("hand_back", HELD)]


def test_the_third_shutdown_request_kills(tmp_path):
    with running("deaf", argument=str(tmp_path / "deaf"), grace=600.0) as run:
        run.child()
        assert run.stop(ShutdownStage.KILL) == 0

    assert run.recorder.calls == [("hand_back", HELD)]


@pytest.mark.parametrize("code", ["0", "1", "64", "65", "66", "70"])
def test_a_job_that_calls_exit_keeps_its_attempt_whatever_the_code(code):
    with running("ends_with", argument=code) as run:
        until(lambda: len(run.starts) >= 2)
        run.stop(ShutdownStage.KILL)

    assert run.ends[0]["ending"] == "died"
    assert run.recorder.calls[0] == ("reap", HELD)


@pytest.mark.parametrize(("main", "kill"), [("busy", signal.SIGKILL), ("segfaults", None)])
def test_a_process_that_dies_is_reaped_at_once_and_replaced(main, kill):
    with running(main, grace=600.0) as run:
        if kill:
            until(lambda: run.child().reported.running == [1])
            os.kill(run.child().pid, kill)
        until(lambda: len(run.starts) >= 2)
        assert run.recorder.calls[0] == ("reap", HELD)
        run.stop(ShutdownStage.KILL)

    assert run.ends[0]["ending"] == "died"
    assert run.ends[0]["restart"] > 0
    assert run.starts[0]["worker"] != run.starts[1]["worker"]


def test_a_hard_timeout_fails_its_job_and_hands_the_others_back():
    with running("times_out") as run:
        until(lambda: len(run.starts) >= 2)
        run.stop(ShutdownStage.KILL)

    assert run.recorder.calls[:2] == [
        ("fail_timed_out", HELD[0], TimedOut(1, 2, 7.5)),
        ("hand_back", HELD[1:]),
    ]


@pytest.mark.release
def test_a_recycled_process_is_replaced_without_delay():
    with running("returns", argument="66") as run:
        until(lambda: len(run.starts) >= 3)
        run.stop(ShutdownStage.KILL)

    assert {end["restart"] for end in run.ends[:2]} == {0.0}
    assert run.recorder.calls == []


def test_processes_drain_beside_their_replacements_up_to_a_limit_and_stay_supervised():
    with running("drains") as run:
        (seat,) = run.supervisor.seats
        until(lambda: len(run.starts) == 3 and seat.supervised.reported.is_recycling)
        for _ in range(2):  # Let the supervisor act on that report.
            last = run.supervisor._last_iteration_at
            until(lambda: run.wishes.wake_main_thread() or run.supervisor._last_iteration_at > last)  # noqa: B023
        assert (len(run.starts), run.ends, len(run.supervisor.status().not_ready)) == (3, [], 1)

        os.kill(run.starts[0]["pid"], signal.SIGKILL)
        until(lambda: len(run.starts) == 4 and seat.supervised.reported.is_recycling)
        assert run.stop() == 0

    assert [end["ending"] for end in run.ends] == ["died", "stopped", "stopped", "stopped"]
    assert run.recorder.calls == [("reap", HELD), *[("hand_back", HELD)] * 3]


@pytest.mark.parametrize(
    ("main", "told"), [("declares", ["True", "False", "False"]), ("dies_once", ["True", "True", "False"])]
)
@pytest.mark.release
def test_a_replacement_declares_only_what_no_process_has_declared_yet(main, told, tmp_path):
    """It may be of an old version by now: what it would write is what newer workers have replaced."""
    path = tmp_path / "told"
    with running(main, argument=str(path)) as run:
        until(lambda: len(run.ends) >= 3)
        run.stop(ShutdownStage.KILL)

    assert path.read_text().split()[:3] == told


def test_what_one_process_has_declared_no_other_declares_again(tmp_path):
    path = tmp_path / "told"
    with running("declares", argument=str(path), processes=2) as run:
        until(lambda: len(run.ends) >= 4)
        run.stop(ShutdownStage.KILL)

    assert path.read_text().split().count("True") <= 2


@pytest.mark.release
def test_a_process_that_cannot_start_is_tried_again_ever_more_slowly():
    with running("cannot_start") as run:
        until(lambda: len(run.ends) >= 4)
        status = run.supervisor.status()
        assert run.stop() == 0

    waits = [end["restart"] for end in run.ends[:4]]
    assert all(least <= wait <= 2 * least for least, wait in zip([0.125, 0.25, 0.5, 1.0], waits, strict=True))
    assert "w: exited" in status.not_ready[0]


@pytest.mark.release
def test_shutdown_requests_are_obeyed_during_the_restart_delay(monkeypatch):
    # These waits outlast the test, so only the request can end them.
    for name in ("FIRST_RESTART_BACKOFF_SECONDS", "MAX_RESTART_BACKOFF_SECONDS", "MAX_MAIN_LOOP_WAIT_SECONDS"):
        monkeypatch.setattr(supervisor_module, name, 600.0)
    with running("cannot_start") as run:
        until(lambda: run.ends)
        assert run.stop() == 0

    (end,) = run.ends
    assert end["restart"] >= 300


def test_a_database_that_is_away_is_tried_again_until_it_is_back():
    recorder = Recorder(away=2)
    with running("busy", grace=600.0, recorder=recorder) as run:
        until(lambda: run.child().reported.running == [1])
        os.kill(run.child().pid, signal.SIGKILL)
        until(lambda: len(run.starts) == 2)  # It is replaced all the same.
        until(lambda: recorder.calls)
        run.stop(ShutdownStage.NOW)

    assert recorder.calls[0] == ("reap", HELD)


def test_a_stop_does_not_wait_for_a_database_that_does_not_come_back(monkeypatch):
    monkeypatch.setattr(supervisor_module, "REPAIR_WAIT_AT_EXIT_SECONDS", 0.5)
    given_up = []

    def receiver(**said):
        given_up.append(said["count"])

    signals.repair_failed.connect(receiver)
    with running("busy_for_its_grace", grace=0.0, recorder=Recorder(away=10**6)) as run:
        until(lambda: run.child().reported.running == [1])
        assert run.stop() == 1
    signals.repair_failed.disconnect(receiver)

    assert given_up == [2]


def test_a_repair_that_fails_for_another_reason_is_given_up_and_blocks_no_other(monkeypatch):
    monkeypatch.setattr("django_pgbus.worker.supervisor.recovery.MAX_BACKOFF_SECONDS", 0.01)
    given_up = []

    def receiver(**said):
        given_up.append(said["count"])

    signals.repair_failed.connect(receiver)
    recorder = Recorder(broken=True)
    with running("busy", grace=600.0, recorder=recorder) as run:
        until(lambda: run.child().reported.running == [1])
        os.kill(run.child().pid, signal.SIGKILL)
        until(lambda: given_up)
        recorder.broken = False
        until(lambda: len(run.starts) == 2 and run.child().reported.running == [1])
        assert run.stop(ShutdownStage.NOW) == 0
    signals.repair_failed.disconnect(receiver)

    assert given_up == [2]
    assert recorder.calls == [("hand_back", HELD)]


@pytest.mark.parametrize(("answer", "code"), [("0", 0), ("1", 1)])
def test_a_burst_ends_when_its_processes_do_and_says_whether_runs_failed(answer, code):
    with running("returns", argument=answer, burst=True, processes=2) as run:
        assert run.wait() == code
    assert len(run.starts) == 2


def test_a_burst_that_cannot_start_gives_up(monkeypatch):
    monkeypatch.setattr(supervisor_module, "MAX_BURST_FAILURES_IN_A_ROW", 2)
    monkeypatch.setattr(supervisor_module, "HEALTHY_AFTER_SECONDS", float("inf"))  # A busy machine starts slowly.
    with running("cannot_start", burst=True) as run:
        assert run.wait() == 1
    assert len(run.starts) == 2


def test_a_burst_goes_on_after_a_process_that_died():
    with running("ends_with", argument="9", burst=True) as run:
        until(lambda: len(run.starts) >= 2)
        run.stop(ShutdownStage.KILL)
    assert run.code == 1
    assert run.recorder.calls[0] == ("reap", HELD)


def test_reports_of_many_jobs_are_followed_up_to_the_last():
    with running("talks_much") as run:
        until(lambda: run.ends)
        run.stop(ShutdownStage.KILL)
    assert run.ends[0]["held"] == 1
    assert run.recorder.calls[0] == ("reap", [HeldJob(99_999, 1, True, False)])


def test_a_c_call_that_keeps_the_gil_is_named_with_what_ran(tmp_path):
    os.mkfifo(fifo := tmp_path / "release")
    with running("keeps_the_gil", argument=str(fifo), lease=1.0, beat=0.3) as run:
        until(lambda: run.stalls)
        status, stalls = run.supervisor.status(), list(run.stalls)
        fifo.write_bytes(b"")
        until(lambda: not run.supervisor.status().not_ready)
        assert run.stop() == 0

    (stall,) = stalls
    assert stall["running"] == [7]
    assert stall["seconds"] >= 1.0
    assert "a_job_that_calls_c" in stall["stacks"]
    assert "no heartbeat" in status.not_ready[0]
    assert run.ends[0]["ending"] == "done"


def test_the_watchdog_does_not_kill_a_process_that_exits_slowly(tmp_path):
    os.mkfifo(fifo := tmp_path / "release")
    with running("exits_slowly", argument=str(fifo), lease=1.0, beat=0.3) as run:
        run.child()
        run.wishes.ask(ShutdownStage.DRAIN)
        until(lambda: run.stalls or run.ends)
        with fifo.open("r+b", buffering=0):
            assert run.wait() == 0
    assert run.ends[0]["ending"] == "done"


def test_an_unresponsive_process_is_named_with_its_running_jobs_and_not_killed(monkeypatch):
    """Its threads run while their stacks are told: by a thread that holds the GIL, not by a signal."""
    monkeypatch.setattr(watchdog, "WAIT_PER_STACKS_REQUEST_SECONDS", 600.0)  # The busy process may answer late.
    with running("silent", lease=1.0, beat=0.3) as run:
        child = run.child()
        demanded = []
        child.force_stack_dump = lambda: demanded.append(True)
        until(lambda: b"a_job_in_python" in child.stacks)
        monkeypatch.setattr(watchdog, "WAIT_PER_STACKS_REQUEST_SECONDS", 0.0)
        run.wishes.wake_main_thread()
        until(lambda: run.stalls)
        assert child.exit_code() is None
        assert run.stop() == 0

    (stall,) = run.stalls
    assert "a_job_in_python" in stall["stacks"]
    assert stall["running"] == [7]
    assert demanded == []
    assert run.ends[0]["ending"] == "done"


def test_a_suspended_process_is_named_and_lives_on():
    """No signal waits for it that would read its threads' frames while they go on."""
    with running("silent", lease=600.0, beat=0.3) as run:
        child = run.child()
        os.kill(child.pid, signal.SIGSTOP)
        until(lambda: child.is_suspended)
        run.supervisor.seats[0].watchdog._lease = 0.0  # Only now, or the process might still send its stacks.
        until(lambda: run.stalls)
        suspended = child.is_suspended
        pending = pending_signals(child.pid)
        os.kill(child.pid, signal.SIGCONT)
        until(lambda: "a_job_in_python" in child.stacks.decode())
        assert child.exit_code() is None
        assert run.stop() == 0

    assert suspended
    assert signal.SIGUSR2 not in pending
    assert run.stalls[0]["stacks"] == ""
    assert run.ends[0]["ending"] == "done"


def test_a_process_that_ends_before_reading_a_stop_request_does_not_affect_the_others():
    """What nobody has read makes its end a reset of the connection, and not an end of the file."""
    with running("idle") as run:
        child = run.child()
        os.kill(child.pid, signal.SIGSTOP)
        until(lambda: child.is_suspended)
        child.ask_for_stacks()
        os.kill(child.pid, signal.SIGKILL)
        until(lambda: run.ends)
        until(lambda: run.child().pid != child.pid)
        assert run.stop() == 0

    assert run.ends[0]["ending"] == "died"


def pending_signals(pid):
    status = Path(f"/proc/{pid}/status").read_text()
    found = [int(line.split()[1], 16) for line in status.splitlines() if line.startswith(("SigPnd:", "ShdPnd:"))]
    return {number for number in signal.valid_signals() if any(mask >> (number - 1) & 1 for mask in found)}


def script(tmp_path, main, argument, before="", then=""):
    """Start a supervisor in a process of its own, with its signals taken over."""
    code = f"""
    import sys
    import django
    django.setup()
    from django_pgbus import signals
    from django_pgbus.worker.config import QueueGroupSpec, WorkerPlan
    from django_pgbus.worker.shutdown import shutdown_requests
    from django_pgbus.worker.supervisor.supervisor import Supervisor
    from tests.worker.plans import process_plan
    from tests.worker.supervising import Recorder

    def say(kind):
        def receiver(**said):
            print(kind, said.get("pid"), said.get("ending", said.get("level")), flush=True)
        return receiver

    receivers = [say("started"), say("ended"), say("stop")]
    signals.process_started.connect(receivers[0])
    signals.process_ended.connect(receivers[1])
    signals.stop_demanded.connect(receivers[2])
    if __name__ == "__main__":
        shutdown_requests().install()
        recorder = Recorder()
        plan = process_plan(queue_groups=(QueueGroupSpec(queues=({argument!r},), threads=1),), grace=600.0)
        supervisor = Supervisor(
            WorkerPlan(process=plan, name="w"),
            shutdown=shutdown_requests(), repairer=recorder, main="tests.worker.children.{main}",
        )
        code = supervisor.run()
        print("calls", *[call[0] for call in recorder.calls], flush=True)
        sys.exit(code)
    """
    path = tmp_path / "supervisor_script.py"
    path.write_text(textwrap.dedent(code))
    root = Path(__file__).parents[2]
    environment = {**os.environ, "PYTHONPATH": str(root), "DJANGO_SETTINGS_MODULE": "tests.worker.child_settings"}
    return subprocess.Popen(
        [sys.executable, str(path)],
        stdout=subprocess.PIPE,
        text=True,
        env=environment,
        cwd=root,
        start_new_session=True,
    )


@contextmanager
def a_process(*args, **kwargs):
    process = script(*args, **kwargs)
    try:
        yield process
    finally:
        if process.poll() is None:
            process.kill()
        process.stdout.close()
        process.wait(20)


def test_signals_within_two_seconds_count_as_one(monkeypatch):
    requests, levels = ShutdownRequests(), []
    requests.ask(ShutdownStage.DRAIN)  # as by --time-limit, which is no signal
    for now in (100.0, 100.2, 101.9, 102.0, 103.9, 104.0):
        monkeypatch.setattr("django_pgbus.worker.shutdown.time", mock.Mock(monotonic=lambda now=now: now))
        requests._on_signal_in_supervisor(signal.SIGTERM, None)
        levels.append(requests.stage)
    requests.close()
    assert levels == [1, 1, 1, 2, 2, 3]


def test_signals_are_counted_first_drain_then_stop_then_kill(tmp_path):
    place = tmp_path / "deaf"
    with a_process(tmp_path, "deaf", str(place)) as process:
        assert process.stdout.readline().startswith("started")
        until(place.exists)
        for level, number in enumerate((signal.SIGQUIT, signal.SIGINT, signal.SIGTERM), 1):
            time.sleep(SAME_REQUEST_SECONDS if level > 1 else 0)
            process.send_signal(number)
            assert process.stdout.readline() == f"stop None {level}\n"
        assert process.stdout.readline().startswith("ended")
        process.stdout.readline()
        assert process.wait(20) == 0


def test_a_signal_to_the_whole_group_is_one_shutdown_request(tmp_path):
    """Ctrl-C, and systemd."""
    with a_process(tmp_path, "idle", "x") as process:
        pid = int(process.stdout.readline().split()[1])
        until(lambda: os.getpgid(pid) == pid)  # The child stands apart, and drains because it is told to.
        os.killpg(process.pid, signal.SIGINT)
        said = process.stdout.read().splitlines()
        # On a busy machine SIGTERM may reach the child before it has taken the signal over: then it "stopped".
        assert said in (["stop None 1", f"ended {pid} {how}", "calls"] for how in ("done", "stopped"))
        assert process.wait(20) == 0


def test_a_death_is_noticed_although_its_descriptors_live_on(tmp_path):
    place = tmp_path / "helper"
    with a_process(tmp_path, "leaves_a_process", str(place)) as process:
        pid = process.stdout.readline().split()[1]
        assert process.stdout.readline() == f"ended {pid} died\n"
        assert not alive(int(place.read_text()))
        process.send_signal(signal.SIGKILL)


def test_a_child_drains_when_its_supervisor_is_killed(tmp_path):
    place = tmp_path / "orphan"
    with a_process(tmp_path, "stays_after_its_supervisor", str(place)) as process:
        until(place.with_suffix(".pid").exists)
        process.kill()
        until(place.exists)
        assert place.read_text() == "drained" or until(lambda: place.read_text() == "drained")
        pid = int(place.with_suffix(".pid").read_text())
        until(lambda: not Path(f"/proc/{pid}").exists())
