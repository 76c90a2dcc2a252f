"""Declare the job in every process."""

from __future__ import annotations

from importlib import import_module

from django.apps import AppConfig


class EverydayConfig(AppConfig):
    name = "tools.benchmarks.everyday.project"
    label = "everyday"

    def ready(self) -> None:
        import_module(f"{self.name}.jobs")
