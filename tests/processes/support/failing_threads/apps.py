"""Install the faults. Each is active while the file with its name exists."""

import asyncio
import threading
import time
from pathlib import Path

from django.apps import AppConfig


def fail_during(fault, owner, name, when=lambda *args: True):
    original = getattr(owner, name)

    def replacement(*args, **kwargs):
        if Path(fault).exists() and when(*args):
            raise RuntimeError(f"injected: {fault}")
        return original(*args, **kwargs)

    setattr(owner, name, replacement)


def hang_during(fault, owner, name):
    original = getattr(owner, name)

    def replacement(*args, **kwargs):
        while Path(fault).exists():
            time.sleep(0.02)
        return original(*args, **kwargs)

    setattr(owner, name, replacement)


class Breakable(asyncio.SelectorEventLoop):
    def run_forever(self):
        self.call_later(0.02, self.stop)  # The worker calls this method again, which is where the fault strikes.
        super().run_forever()


class FailingThreadsConfig(AppConfig):
    name = "tests.processes.support.failing_threads"

    def ready(self):
        from django_pgbus.runtime.isolation import interception, thread_health
        from django_pgbus.streams.consuming import group_runner
        from django_pgbus.worker.loops.dispatcher import Dispatcher
        from django_pgbus.worker.pools import child, processes, threads
        from django_pgbus.worker.supervisor import supervisor

        supervisor.MAX_FAILED_STARTS_IN_A_ROW = 2
        thread_health.START_PATIENCE_SECONDS = 0.0 if Path("impatient").exists() else 600.0
        processes.STALLED_SECONDS = 0.0
        asyncio.new_event_loop = Breakable
        hang_during("child hangs", child, "main")
        fail_during("no patches", interception, "install")
        fail_during("thread dies", threads, "adopt_thread")
        fail_during("thread dies", group_runner, "adopt_thread")
        fail_during("loop dies", Breakable, "run_forever")
        fail_during("dispatcher dies", Dispatcher, "run")
        fail_during("no loop", asyncio, "new_event_loop")
        fail_during("no thread", threading.Thread, "start", lambda thread: thread.name.endswith(("-0-0", "/entries")))
        fail_during("no dispatcher", threading.Thread, "start", lambda thread: thread.name == "pgbus-dispatcher")
