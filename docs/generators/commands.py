"""Build the page of commands from their parsers."""

from __future__ import annotations

import pkgutil
from argparse import ArgumentParser, _SubParsersAction
from collections.abc import Iterator

from generators.common import PACKAGE, table

INTRO = """# Commands

This page lists the commands and the names of their options. `--help` explains each option, as in
`manage.py pgbus retry --help`. Positional arguments are in italics, and the options that all Django commands share are
not listed. [Workers](../guides/workers.md) and [Admin and command line](../guides/admin.md) show the commands in use.

`--verbosity` sets the worker's log level on the terminal: 0 shows warnings and errors, 1 adds what happens to jobs and
processes, and 2 adds the tasks and each job that succeeds. If your project configures the `django_pgbus` logger, its
handlers and level apply instead."""

EXIT_CODES = """A subcommand exits with 0 when it is done, {EXIT_FAILURE} if it fails or a check finds a problem,
{EXIT_USAGE} for invalid arguments, {EXIT_DATABASE} for a database error, {EXIT_INTERRUPTED} after Ctrl-C, and
{EXIT_CLOSED_PIPE} if its output is closed. [JSON output](json-output.md) lists the fields that `--json` prints."""


def page() -> str:
    from django.core.management import load_command_class

    parts = [INTRO]
    for name in sorted(module.name for module in pkgutil.iter_modules([str(PACKAGE / "management" / "commands")])):
        command = load_command_class("django_pgbus", name)
        home = type(command).__module__.rpartition(".")[2]
        parts.append(f"## {name}")
        if home == name:
            parts += _describe(command.create_parser("manage.py", name))
        else:
            parts.append(f"An alias of [{home}](#{home}), for projects where another app uses that name.")
    return "\n\n".join(parts)


def _describe(parser: ArgumentParser) -> Iterator[str]:
    """Yield the paragraphs about a command and its subcommands."""
    from django_pgbus.management.cli import base

    yield parser.description or ""
    if options := _options(parser):
        yield f"Options: {options}."
    for action in parser._actions:
        if isinstance(action, _SubParsersAction):
            rows = [(f"`{name}`", child.description, _options(child)) for name, child in action.choices.items()]
            yield table(("Subcommand", "Purpose", "Options"), rows)
            yield EXIT_CODES.format_map(vars(base))


def _options(parser: ArgumentParser) -> str:
    """Return the names of a command's own arguments and options."""
    from django.core.management.base import BaseCommand

    common = {action.dest for action in BaseCommand().create_parser("manage.py", "any")._actions}
    return ", ".join(
        "/".join(f"`{name}`" for name in action.option_strings) or f"*{action.dest}*"
        for action in parser._actions
        if action.dest not in common and not isinstance(action, _SubParsersAction)
    )
