"""Run a Celery job through Celery's tracer."""

from __future__ import annotations

import socket
from typing import Any, Final

from celery.app import trace

from django_pgbus.contrib.celery import FEATURE, payloads
from django_pgbus.contrib.celery.lookup import celery_app
from django_pgbus.queues.message import current_job
from django_pgbus.tasks.execution.runnable import Call, Runnable
from django_pgbus.tasks.policy import Policy


class RunnableCeleryTask(Runnable):
    """Runs the jobs of one Celery task."""

    is_async = False

    def __init__(self, name: str) -> None:
        self.app = celery_app()
        self.task = self.app.tasks[name]
        self.func = self.trace
        self.policy = Policy(max_attempts=1)

    def open(self, call: Call, worker: str) -> None:
        """Decode the message."""
        call.subject = payloads.decode(call.delivery.payload, self.app.conf.accept_content)
        call.args, call.worker = [call.subject], worker

    def enter(self, call: Call) -> None:
        """Set `current_job`."""
        current_job.set(call.delivery)

    def trace(self, message: payloads.Message) -> None:
        """Call the task, and raise its error if it fails."""
        info = message.properties["delivery_info"] | {"priority": message.properties.get("priority")}
        request: dict[str, Any] = message.headers | message.embed
        request |= {"properties": message.properties, "delivery_info": info, "hostname": socket.gethostname()}
        outcome = trace.trace_task(self.task, request["id"], message.args, message.kwargs, request, app=self.app)
        if outcome.info and outcome.info.state == "FAILURE":
            raise outcome.info.retval


LOADERS: Final = {FEATURE: RunnableCeleryTask}
