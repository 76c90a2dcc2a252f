"""Run worker processes."""

from __future__ import annotations

import dataclasses
import os
import sys
from argparse import BooleanOptionalAction
from typing import Any, Final

from django.core.exceptions import ImproperlyConfigured
from django.core.management.base import BaseCommand, CommandError, CommandParser

from django_pgbus.conf import POOLS
from django_pgbus.management import argument_types, celery_options
from django_pgbus.tasks.lookup import as_worker
from django_pgbus.worker.config import CELERY_POOLS, WorkerPlan, make_plan
from django_pgbus.worker.console import LEVEL_BY_VERBOSITY, log_to_stderr
from django_pgbus.worker.django_setup import raise_if_rerunning_entry_point, use_database

DEFAULT_VERBOSITY: Final = 1
IS_POSIX: Final = hasattr(os, "fork")
if IS_POSIX:  # These modules cannot be imported on Windows.
    from django_pgbus.worker import reloading
    from django_pgbus.worker.run import CannotStart, work


class Command(BaseCommand):
    """Build a `WorkerPlan` from the command-line options and run the worker."""

    help = (
        "Runs tasks, event handlers and stream handlers until stopped. The first SIGTERM or Ctrl-C lets running "
        "jobs finish within the grace period. Another, at least two seconds later, interrupts them and requeues "
        "them. Exits with 0 after a normal stop, and with 1 if the worker could not start or run jobs, jobs failed or "
        "were left to a broken module during --burst, or jobs could not be requeued. It also accepts these "
        "options of `celery worker`: -l, -n, --max-tasks-per-child and --max-memory-per-child."
    )

    # True if this process was started as `manage.py runworker`, so that a worker process may rerun that script.
    from_command_line = False

    def run_from_argv(self, argv: list[str]) -> None:
        """
        Run the command from a shell.

        A new worker process may run `manage.py` again, only to set up Django as that script does. In such a process,
        the script must end here, so that it does not start another supervisor.
        """
        raise_if_rerunning_entry_point()
        self.from_command_line = argv[1:2] == sys.argv[1:2]  # False if a program has passed an `argv` of its own.
        super().run_from_argv(argv)

    def execute(self, *args: Any, **options: Any) -> Any:
        """Refuse Windows and set this process up as a worker, before Django runs its system checks."""
        if not IS_POSIX:
            raise CommandError("Workers need Linux or macOS, so on Windows run this command in WSL or a container.")
        if options["reload"] and not reloading.is_reloaded_process():
            # With --reload, this process only watches the code and restarts a child, which is the real worker. Leave
            # the checks to the child. If they failed here, nothing would be left to restart it once the error is fixed.
            options["skip_checks"] = True
        with as_worker():
            return super().execute(*args, **options)

    def create_parser(self, prog_name: str, subcommand: str, **kwargs: Any) -> CommandParser:
        """Return a parser that also knows the options of `celery worker`."""
        return celery_options.WorkerParser(super().create_parser(prog_name, subcommand, **kwargs))

    def add_arguments(self, parser: CommandParser) -> None:
        """Declare the options. Their defaults come from the PGBUS setting."""
        add = parser.add_argument
        add(
            "--queues",
            "--queue-name",
            metavar="QUEUES",
            help='Queues to serve, in groups that each have their own threads. "default,mail: 10; critical: 5" gives '
            "10 threads to default and mail, and 5 to critical. `mail_*` matches a prefix, `*` all task queues "
            "and `@*` all event queues. `!name` excludes a queue.",
        )
        add(
            "-Q",
            dest="equal_queues",
            metavar="QUEUES",
            help="Comma-separated queues that take turns, as for `celery worker -Q`. In --queues, the first goes first.",
        )
        add(
            "--events",
            action="store_true",
            help="Run event handlers in a separate queue group. Tasks then run only if --queues is also given.",
        )
        add(
            "--streams",
            metavar="GROUPS",
            help="Comma-separated consumer groups to run: ledger/totals (one group), ledger (all groups of that "
            "stream) or `*`. Tasks and event handlers then run only if --queues or --events is also given. "
            "Defaults to the STREAMS setting, or to none if --queues, -Q or --events is given.",
        )
        add(
            "--inboxes",
            metavar="NAMES",
            help='Comma-separated inboxes from which to receive broker messages, or "" for none. Defaults to all.',
        )
        add("--exclude-queues", metavar="QUEUES", help="Comma-separated queues to exclude from every queue group.")
        add(
            "--threads",
            type=argument_types.count,
            help="Number of threads, and of children of the process pool, for each queue group that does not specify one.",
        )
        add(
            "-c",
            "--concurrency",
            metavar="N",
            type=argument_types.concurrency,
            help="Like --threads, but the total of all worker processes, as for `celery worker -c`. `auto` is the "
            "number of usable CPUs.",
        )
        add(
            "-P",
            "--pool",
            type=argument_types.pool,
            choices=(*POOLS, *CELERY_POOLS),
            help="Where sync jobs run unless their task chooses: in a thread, or alone in a child process. "
            "It also overrides Celery's worker_pool, and takes Celery's names. `solo` is a single child.",
        )
        add("--processes", type=argument_types.count, help="Number of worker processes.")
        add(
            "--preload",
            action=BooleanOptionalAction,
            help="Import the project once and fork the worker processes, so that they share its memory. Linux only. "
            "On by default if Celery tasks use the process pool.",
        )
        add(
            "--burst",
            "--batch",
            action="store_true",
            help="Enqueue the due schedules and run the maintenance once. Exit when the queues and inboxes are empty "
            "and the consumer groups have caught up.",
        )
        add(
            "--time-limit",
            metavar="SECONDS",
            type=argument_types.positive_seconds,
            help="With --burst, stop after this many seconds, as on SIGTERM. Running jobs then get the grace period.",
        )
        add(
            "--reload",
            action=BooleanOptionalAction,
            default=False,
            help="Restart when code changes. For development only, because running jobs are cut off and run again. "
            "Off by default, even with DEBUG.",
        )
        add(
            "--max-jobs",
            "--max-tasks",
            metavar="N",
            type=argument_types.count,
            help="Replace a worker process, or a child of the process pool, after it has run N jobs.",
        )
        add(
            "--max-memory",
            metavar="SIZE",
            type=argument_types.size,
            help="Replace a worker process or a child once it uses this much memory, such as 512M or 2G.",
        )
        add(
            "--max-age",
            metavar="SECONDS",
            type=argument_types.positive_seconds,
            help="Replace a worker process after this many seconds.",
        )
        add("--database", help="Alias of the database with the pgbus tables. Overrides the settings.")
        add(
            "--interval",
            metavar="SECONDS",
            type=argument_types.positive_seconds,
            help="Maximum time between two polls for new work.",
        )
        add(
            "--grace",
            metavar="SECONDS",
            type=argument_types.seconds,
            help="How long running jobs may take to finish during shutdown. Celery tasks without acks_late "
            "get unlimited time.",
        )
        add(
            "--health-port",
            metavar="PORT",
            type=argument_types.address,
            help="Serve GET /live and /ready on this port, on all interfaces. To use one interface, give an address "
            "such as 127.0.0.1:8001 or [::1]:8001.",
        )
        add(
            "--worker-id",
            "--name",
            metavar="NAME",
            type=argument_types.name,
            help="Name shown on the admin's Workers page. Defaults to the host name.",
        )

    def handle(self, *args: Any, **options: Any) -> None:
        """Run the worker until it stops. After a normal stop this returns, so that a caller of `call_command()` goes on."""
        log_level = LEVEL_BY_VERBOSITY[options["verbosity"]]
        if options["verbosity"] == DEFAULT_VERBOSITY:  # Celery's --loglevel applies unless --verbosity says otherwise.
            log_level = options.get("loglevel", log_level)
        log_to_stderr(log_level)
        try:
            if options["database"]:
                use_database(options["database"])
            plan = _plan_from(options, log_level)
        except (ValueError, TypeError, ImproperlyConfigured) as error:
            raise CommandError(str(error)) from error
        celery_options.log_differences(options)
        try:
            exit_code = work(dataclasses.replace(plan, from_command_line=self.from_command_line))
        except CannotStart as error:
            raise CommandError(str(error)) from error
        if exit_code:
            raise SystemExit(exit_code)


def _plan_from(options: dict[str, Any], log_level: int) -> WorkerPlan:
    return make_plan(
        queues=options["queues"],
        equal_queues=options["equal_queues"],
        events=options["events"],
        streams=options["streams"],
        inboxes=options["inboxes"],
        excluded=options["exclude_queues"],
        threads=options["threads"],
        concurrency=options["concurrency"],
        pool=options["pool"],
        processes=options["processes"],
        preload=options["preload"],
        name=options["worker_id"],
        poll=options["interval"],
        grace=options["grace"],
        health=options["health_port"],
        burst=options["burst"],
        time_limit=options["time_limit"],
        reload=options["reload"],
        max_jobs=options["max_jobs"],
        max_memory=options["max_memory"],
        max_age=options["max_age"],
        # Celery's options are present only if they were given.
        child_max_jobs=options.get("child_max_jobs"),
        child_max_memory=options.get("child_max_memory"),
        log_level=log_level,
        # Only an explicit -l also sets the level of the loggers that Celery sets up.
        log_level_option=options.get("loglevel"),
    )
