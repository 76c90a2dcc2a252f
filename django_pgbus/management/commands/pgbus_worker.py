"""An alias of `runworker`, for projects in which another app, such as Channels, also has a command of that name."""

from django_pgbus.management.commands.runworker import Command

__all__ = ["Command"]
