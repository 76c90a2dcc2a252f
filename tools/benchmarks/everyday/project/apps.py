"""Declare the job in every process."""

from __future__ import annotations

from importlib import import_module

from django.apps import AppConfig
from django.conf import settings

from tools.benchmarks.everyday.project import additions


class EverydayConfig(AppConfig):
    name = "tools.benchmarks.everyday.project"
    label = "everyday"

    def ready(self) -> None:
        if addition := settings.EVERYDAY["addition"]:
            getattr(additions, addition)()
        import_module(f"{self.name}.jobs")
