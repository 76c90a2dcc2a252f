"""App configuration for the demo."""

from django.apps import AppConfig


class DemoConfig(AppConfig):
    """The demo, which measures the shop's limits in every process."""

    name = "demo"

    def ready(self) -> None:
        """Start measuring."""
        from demo import runs

        runs.install()
