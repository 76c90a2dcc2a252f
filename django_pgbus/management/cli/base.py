"""The declaration of a subcommand, and the exit codes."""

from __future__ import annotations

from argparse import ArgumentParser
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from django.core.management.base import CommandError

if TYPE_CHECKING:
    from django_pgbus.management.cli.console import Terminal

Options = Mapping[str, Any]
Document = dict[str, Any]

EXIT_USAGE: Final = 2  # the same as argparse
EXIT_DATABASE: Final = 3
EXIT_INTERRUPTED: Final = 130  # 128 + SIGINT, as a shell reports it
EXIT_CLOSED_PIPE: Final = 141  # 128 + SIGPIPE


class UsageError(CommandError):
    """The command line is invalid. Nothing was changed."""

    def __init__(self, message: str) -> None:
        super().__init__(message, returncode=EXIT_USAGE)


@dataclass(frozen=True, slots=True, kw_only=True)
class Subcommand:
    """One subcommand. `declare` adds its arguments to a parser, and `run` raises CommandError if it fails."""

    name: str
    help: str
    declare: Callable[[ArgumentParser], None] = lambda parser: None
    run: Callable[[Terminal, Options], None]
