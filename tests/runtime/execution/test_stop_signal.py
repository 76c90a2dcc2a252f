"""A job whose program has ended learns of a stop signal that the main thread has not handled yet."""

import signal
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from django_pgbus.runtime.execution import stop_signal
from django_pgbus.runtime.execution.programs import Programs
from django_pgbus.runtime.isolation.cleanup import adopt_thread, reset_thread
from django_pgbus.storage.queues.message import current_job, handler_job
from django_pgbus.worker.shutdown import ShutdownRequests
from tests.support.factories import DeliveryFactory


@pytest.mark.parametrize("is_signalled", [True, False])
def test_a_failed_job_wakes_the_main_thread_to_handle_a_signal(is_signalled, monkeypatch):
    if threading.current_thread() is not threading.main_thread():
        pytest.skip("Only the main thread can install signal handlers.")
    monkeypatch.setattr(stop_signal.StopSignal, "received", False)
    monkeypatch.setattr(stop_signal, "WAIT_FOR_HANDLER_SECONDS", 0.2)
    requests, is_done = ShutdownRequests(), threading.Event()
    requests.install(supervised=True)
    delivery = DeliveryFactory()
    Programs.of(delivery).were_started = True

    def fail():
        try:
            is_done.wait(0.1)  # The main thread goes to sleep.
            if is_signalled:
                signal.pthread_kill(threading.get_ident(), signal.SIGTERM)
            return stop_signal.is_to_blame(delivery, ValueError())
        finally:
            is_done.set()
            requests.wake_main_thread()

    try:
        with ThreadPoolExecutor(1) as thread:
            blamed = thread.submit(fail)
            while not is_done.is_set():
                requests.wait(30)
    finally:
        requests.close()
    assert blamed.result() is is_signalled


@pytest.mark.parametrize("running", [current_job, handler_job], ids=["task", "event handler"])
def test_a_failure_is_blamed_on_the_signal_once_the_job_has_started_a_program(running, monkeypatch):
    monkeypatch.setattr(stop_signal.StopSignal, "received", True)
    delivery = DeliveryFactory()

    def start_program():
        adopt_thread()
        running.set(delivery)
        subprocess.run(["true"], check=True)
        reset_thread(idle=True)

    assert not stop_signal.is_to_blame(delivery, ValueError())
    with ThreadPoolExecutor(1) as thread:
        thread.submit(start_program).result()
    assert stop_signal.is_to_blame(delivery, ValueError())
