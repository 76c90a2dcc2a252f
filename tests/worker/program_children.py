"""Worker processes whose jobs start programs; each function is a `main` for the supervisor, as in `children.py`."""

import json
import multiprocessing
import os
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from django_pgbus.worker.shutdown import ShutdownStage
from tests.worker.children import ONE_OF_TWO_RUNS, _begin, _until, argument

USES_THE_TERMINAL = """
import os, sys, termios
for descriptor in (0, 1):
    if os.isatty(descriptor):
        termios.tcsetattr(descriptor, termios.TCSANOW, termios.tcgetattr(descriptor))
sys.exit(len(sys.stdin.read()))
"""


def _write(plan, found):
    draft = Path(argument(plan) + ".draft")
    draft.write_text(json.dumps(found))
    if not Path(argument(plan)).exists():
        draft.rename(argument(plan))


def _start_programs(plan):
    if Path(argument(plan)).exists():
        return
    if (fork := os.fork()) == 0:
        time.sleep(120)
        os._exit(0)
    background = "sleep 120 >/dev/null & echo $!"
    started = {
        "plain": subprocess.Popen(["sleep", "120"]).pid,
        "fork": fork,
        "background": int(subprocess.check_output(["sh", "-c", background])),
        "detached": int(subprocess.check_output(["/bin/sh", "-c", background], start_new_session=True, env={})),
    }
    _write(plan, {"worker": os.getpid(), "programs": started})


def holds_jobs_with_programs(plan, worker, supervisor, reports, name):
    demands = _begin(reports, *ONE_OF_TWO_RUNS)
    _start_programs(plan)
    _until(demands, ShutdownStage.NOW)
    os._exit(64)


def has_finished_jobs_with_programs(plan, worker, supervisor, reports, name):
    demands = _begin(reports)
    _start_programs(plan)
    _until(demands, ShutdownStage.DRAIN)
    return 0


def _job_that_looks_around():
    method = multiprocessing.get_start_method(allow_none=True)
    fork = multiprocessing.get_context("fork").Process(target=time.sleep, args=[20])
    fork.start()
    fork.terminate()
    fork.join()
    return {
        "start method": method,
        "terminated fork": fork.exitcode,
        "blocked signals": list(signal.pthread_sigmask(signal.SIG_BLOCK, [])),
        "terminal program": subprocess.run([sys.executable, "-S", "-c", USES_THE_TERMINAL], check=False).returncode,
        "orphan": int(subprocess.check_output(["sh", "-c", "sleep 0.1 >/dev/null & echo $!"])),
    }


def looks_around(plan, worker, supervisor, reports, name):
    demands = _begin(reports)
    with ThreadPoolExecutor() as pool:
        _write(plan, pool.submit(_job_that_looks_around).result())
    _until(demands, ShutdownStage.DRAIN)
    return 0
