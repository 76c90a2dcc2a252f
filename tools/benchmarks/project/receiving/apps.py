"""Connect a `task_finished` receiver that only counts its calls."""

from __future__ import annotations

from typing import Any

from django.apps import AppConfig

from tools.benchmarks import counters


def count(task_result: Any, **kwargs: Any) -> None:
    counters.mark(task_result.args[0])


class ReceivingConfig(AppConfig):
    name = "tools.benchmarks.project.receiving"

    def ready(self) -> None:
        from django_pgbus.compat import task_finished

        task_finished.connect(count)
