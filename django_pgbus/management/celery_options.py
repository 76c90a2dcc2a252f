"""
The options of `celery worker` that `runworker` translates, ignores or refuses. Nothing here imports Celery.

A second parser reads them from what the command's own parser has left. In one parser, `--max-memory-per-child` would make
an abbreviation such as `--max-mem` ambiguous.
"""

from __future__ import annotations

import logging
import re
import socket
from argparse import SUPPRESS, ArgumentTypeError
from typing import Any, Final

from django.core.management.base import CommandParser

from django_pgbus.conf import get_settings
from django_pgbus.worker.config import CELERY_POOLS

logger: Final = logging.getLogger("django_pgbus")

LOG_LEVELS: Final = ("DEBUG", "INFO", "WARNING", "ERROR", "CRITICAL", "FATAL")
# In these tables, spaces separate the spellings of one option.
IGNORED_SWITCHES: Final = (
    "-E --task-events",
    "--without-gossip",
    "--without-mingle",
    "--without-heartbeat",
    "--disable-prefetch",
    "-q --quiet",
)
IGNORED_WITH_VALUE: Final = ("-O --optimization", "--prefetch-multiplier", "--heartbeat-interval", "-S --statedb")
REPLACEMENTS: Final = {
    "-A --app": "Set PGBUS['CELERY_APP'].",
    "-b --broker": "Set CELERY_BROKER_URL = 'pgbus://'.",
    "--result-backend": "Set CELERY_RESULT_BACKEND.",
    "--config": "Use --settings, or call config_from_object() on the app.",
    "--loader": "Pass loader= to Celery().",
    "-C": "Use --no-color, and set CELERY_WORKER_LOG_COLOR = False.",
    "-X": "Use --exclude-queues.",
    "-I --include": "List the modules in CELERY_IMPORTS.",
    "--autoscale": "Use -c with the maximum.",
    "--soft-time-limit": "Set CELERY_TASK_SOFT_TIME_LIMIT.",
    "--pool-start-method": "Set PGBUS['POOL_START_METHOD'].",
    "--purge --discard": "Run `celery purge` first.",
    "-B --beat": "Set PGBUS['CELERY_BEAT'] = True, or run `celery beat`.",
    "-s --schedule --schedule-filename": "Pass it to `celery beat`. PGBUS['CELERY_BEAT'] needs no file.",
    "--scheduler": "Pass it to `celery beat`.",
    "-f --logfile": "Redirect stderr, or add a file handler to LOGGING.",
    "-D --detach": "Run the worker under a process manager, such as systemd.",
    "--pidfile": "Let a process manager, such as systemd, track the process. For probes, use --health-port.",
    "--uid": "Set the user in your process manager, as with systemd's User=.",
    "--gid": "Set the group in your process manager, as with systemd's Group=.",
    "--umask": "Set it in your process manager, as with systemd's UMask=.",
    "--workdir": "Change the directory first, as with systemd's WorkingDirectory=.",
    "--executable": "Run manage.py with that Python.",
}


class WorkerParser(CommandParser):
    """Parses the options of the parser `own`, and then those of `celery worker`."""

    def __init__(self, own: CommandParser) -> None:
        super().__init__(
            parents=[own],
            add_help=False,
            prog=own.prog,
            description=own.description,
            formatter_class=own.formatter_class,
            called_from_command_line=own.called_from_command_line,
        )

    def parse_known_args(self, args: Any = None, namespace: Any = None) -> Any:
        """Return the options and the unknown arguments. Report all refused options in one error."""
        options, left = super().parse_known_args(args, namespace)
        parser = self._celery_parser()
        found, unknown = parser.parse_known_args(left)
        given = vars(found)
        problems = [f"{_label(name)} is not supported. {hint}" for name, hint in REPLACEMENTS.items() if name in given]
        options.is_from_celery = bool(given) or options.pool in CELERY_POOLS
        if options.is_from_celery and options.events and not (options.queues or options.equal_queues):
            problems.append(
                "--events would run event handlers and no tasks. Use -E for Celery's option, or --queues '@*' for handlers."
            )
        if "worker_id" in given and options.worker_id:
            problems.append("-n and --name cannot be combined: drop one of them.")
        if problems:
            parser.error("\n".join(problems))
        options.ignored = [_label(name) for name in given if name in (*IGNORED_SWITCHES, *IGNORED_WITH_VALUE)]
        vars(options).update({name: value for name, value in given.items() if name.isidentifier()})
        return options, unknown

    def _celery_parser(self) -> CommandParser:
        parser = CommandParser(
            prog=self.prog,
            usage="%(prog)s [options]",
            add_help=False,
            allow_abbrev=False,
            argument_default=SUPPRESS,
            called_from_command_line=self.called_from_command_line,
        )
        add = parser.add_argument
        add("-l", "--loglevel", type=_log_level)
        add("-n", "--hostname", dest="worker_id", type=_node_name)
        add("--max-tasks-per-child", dest="child_max_jobs", type=_limit)
        add("--max-memory-per-child", dest="child_max_memory", type=lambda kibibytes: _limit(kibibytes) << 10)
        for name in IGNORED_SWITCHES:
            add(*name.split(), dest=name, action="store_true")
        for name in IGNORED_WITH_VALUE:
            add(*name.split(), dest=name)
        for name in REPLACEMENTS:
            add(*name.split(), dest=name, nargs="?", const=True)
        return parser


def log_differences(options: dict[str, Any]) -> None:
    """Log the given options that do not do what they do for `celery worker`."""
    if ignored := options.get("ignored"):
        logger.warning("Ignored options of `celery worker` that have no effect here: %s.", ", ".join(ignored))
    if options.get("is_from_celery") and re.search("[,:]", options["queues"] or ""):
        logger.warning(
            "Unlike in `celery worker`, --queues empties each queue before the next, and ':' starts a thread count. "
            "Use -Q for Celery's meaning."
        )
    if options["events"] and not (options["queues"] or options["equal_queues"]) and get_settings().CELERY_APP:
        logger.info("Running event handlers and no Celery tasks, because of --events. Celery's option is -E.")


def _label(spellings: str) -> str:
    return spellings.replace(" ", "/")


def _log_level(text: str) -> int:
    if text.upper() not in LOG_LEVELS:
        raise ArgumentTypeError(f"Expected one of {', '.join(LOG_LEVELS)}, got {text!r}.")
    return logging.getLevelNamesMapping()[text.upper()]


def _limit(text: str) -> int:
    if not (text.isascii() and text.isdigit()):
        raise ArgumentTypeError(f"Expected a whole number, or 0 for no limit, got {text!r}.")
    return int(text)


def _node_name(text: str) -> str:
    """Expand a name such as "mail@%h" as Celery does. A name without "@" is the host's."""
    host = socket.gethostname()
    short, _, domain = host.partition(".")
    values = {"h": host, "n": short, "d": domain, "i": "0", "I": "", "%": "%"}
    before, after = text.split("@", 1) if "@" in text else ("", text)
    try:
        name = re.sub(r"%([\w%])", lambda match: values[match[1]], f"{before or 'celery'}@{after or host}")
    except KeyError:
        raise ArgumentTypeError(f"Expected only the placeholders %h, %n and %d, got {text!r}.") from None
    if len(name) > 63:  # A pod's name alone can have 63 characters. Celery still sees the default prefix.
        name = name.removeprefix("celery@")
    if len(name) > 63 or not name.isprintable():
        raise ArgumentTypeError(
            f"Expected at most 63 printable characters, got {name!r}. Shorten it, as with %n for %h."
        )
    return name
