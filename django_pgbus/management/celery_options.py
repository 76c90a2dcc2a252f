"""
The options of `celery worker` that `runworker` translates, ignores or refuses. Nothing here imports Celery.

A second parser reads them from what the command's own parser has left. In one parser, `--max-memory-per-child` would make
an abbreviation such as `--max-mem` ambiguous.

`celery_values` is what the second parser has read: a translated option under the name that `runworker` reads, and any
other under its spellings, such as "-q --quiet".
"""

from __future__ import annotations

import logging
import re
import socket
from argparse import SUPPRESS, ArgumentTypeError, Namespace
from typing import Any, Final

from django.core.management.base import CommandParser

from django_pgbus.conf import get_settings
from django_pgbus.management.argument_types import MAX_NAME_LENGTH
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
ADVICE_BY_REFUSED_OPTION: Final = {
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
    """Parses the options of `runworker`, and then those of `celery worker`."""

    def __init__(self, runworker_parser: CommandParser) -> None:
        super().__init__(
            parents=[runworker_parser],
            add_help=False,
            prog=runworker_parser.prog,
            description=runworker_parser.description,
            formatter_class=runworker_parser.formatter_class,
            called_from_command_line=runworker_parser.called_from_command_line,
        )

    def parse_known_args(self, args: Any = None, namespace: Any = None) -> Any:
        """
        Return the options and the unknown arguments. Report all refused options in one error.

        The options gain `is_from_celery` and `ignored`, from which `log_differences()` warns once logging is set up.
        """
        options, other_arguments = super().parse_known_args(args, namespace)
        celery_parser = self._celery_parser()
        celery_namespace, unknown_arguments = celery_parser.parse_known_args(other_arguments)
        celery_values = vars(celery_namespace)
        options.is_from_celery = bool(celery_values) or options.pool in CELERY_POOLS

        problems = _problems(options, celery_values)
        if problems:
            celery_parser.error("\n".join(problems))

        options.ignored = []
        for name, value in celery_values.items():
            if name in IGNORED_SWITCHES or name in IGNORED_WITH_VALUE:
                options.ignored.append(_label(name))
            else:
                setattr(options, name, value)
        return options, unknown_arguments

    def _celery_parser(self) -> CommandParser:
        """Return the parser of Celery's options. Its result holds only those that were given."""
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
        add("--max-memory-per-child", dest="child_max_memory", type=_kibibytes_as_bytes)
        for spellings in IGNORED_SWITCHES:
            add(*spellings.split(), dest=spellings, action="store_true")
        for spellings in IGNORED_WITH_VALUE:
            add(*spellings.split(), dest=spellings)
        # Accept these with or without a value, so that the error can name them.
        for spellings in ADVICE_BY_REFUSED_OPTION:
            add(*spellings.split(), dest=spellings, nargs="?", const=True)
        return parser


def _problems(options: Namespace, celery_values: dict[str, Any]) -> list[str]:
    """Return a message for each of Celery's options that is refused, or conflicts with one of ours."""
    problems = []
    for spellings, advice in ADVICE_BY_REFUSED_OPTION.items():
        if spellings in celery_values:
            problems.append(f"{_label(spellings)} is not supported. {advice}")
    # Both commands have --events. Celery's sends monitoring events, but ours runs only event handlers unless queues are
    # named too (`equal_queues` is -Q). A command line copied from Celery would then run no tasks.
    if options.is_from_celery and options.events and not (options.queues or options.equal_queues):
        problems.append(
            "--events would run event handlers and no tasks. Use -E for Celery's option, or --queues '@*' for handlers."
        )
    if "worker_id" in celery_values and options.worker_id:
        problems.append("-n and --name cannot be combined: drop one of them.")
    return problems


def log_differences(options: dict[str, Any]) -> None:
    """Log the given options that do not do what they do for `celery worker`."""
    ignored = options.get("ignored")
    if ignored:
        logger.warning("Ignored options of `celery worker` that have no effect here: %s.", ", ".join(ignored))
    # Celery reads "a,b" as queues that take turns, and "a:5" as a name. Here they mean a before b, and 5 threads.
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


def _kibibytes_as_bytes(text: str) -> int:
    return _limit(text) * 1024


def _node_name(text: str) -> str:
    """Expand a name such as "mail@%h" as Celery does. A name without "@" is the host's."""
    host = socket.gethostname()
    short_host, _, domain = host.partition(".")
    # %i and %I stand for the index of a pool's child in Celery. These are their values in the main process.
    placeholders = {"h": host, "n": short_host, "d": domain, "i": "0", "I": "", "%": "%"}
    node_part, host_part = text.split("@", 1) if "@" in text else ("", text)
    template = f"{node_part or 'celery'}@{host_part or host}"
    try:
        name = re.sub(r"%([\w%])", lambda match: placeholders[match[1]], template)
    except KeyError:
        raise ArgumentTypeError(f"Expected only the placeholders %h, %n and %d, got {text!r}.") from None

    # A Kubernetes host name alone can fill the limit. Dropping "celery@" loses nothing, because Celery is still given
    # the name with that default prefix.
    if len(name) > MAX_NAME_LENGTH:
        name = name.removeprefix("celery@")
    if len(name) > MAX_NAME_LENGTH or not name.isprintable():
        raise ArgumentTypeError(
            f"Expected at most 63 printable characters, got {name!r}. Shorten it, as with %n for %h."
        )
    return name
