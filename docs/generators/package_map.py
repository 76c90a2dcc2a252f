"""Build `django_pgbus/README.md`, the map of the package. It must fit on two screens."""

from __future__ import annotations

from generators.common import PACKAGE, table

INTRO = """# The package

A job is declared in `tasks/`, kept in `storage/`, claimed by `worker/` and run in `runtime/`.
Each folder's `__init__.py` says more. [The core](../docs/architecture/core.md) follows one job and one event."""

TREE = """
A job's way
  tasks/            @task, and the call that becomes a job
  storage/          jobs in PostgreSQL
    jobs/           insert, end, cancel and recover a job; declare the hooks
    releases/       which versions of the project's code are deployed
    formats/        the JSON in a job's row
    queues/         the job tables, claims and leases
    postgres/       statements, lock order and connections
  worker/           the processes and threads of `runworker`
  runtime/          one run of a job
    execution/      call the function, time it out, decide the outcome
    isolation/      clean up between jobs
    progress/       the progress that a job reports
    joblogs/        the lines that a job logs
    log/            the lines that pgbus logs
    plugins/        base types for the features' loops, checks and metrics

The core's features
  limits/           apply all rules; rates, debouncing and circuit breakers
  concurrency/      at most N running jobs per key
  uniqueness/       at most one job per key
  events/           publish once, run one job per handler
  streams/          ordered logs and their consumer groups

Optional features
  schedules/        recurring tasks
  batches/          groups of jobs with callbacks
  workflows/        stored steps, and chains
  insights/         run statistics
  live/             updates for a browser
  brokers/          connect several databases
  contrib/          Celery and tenants

For operators
  operations/       what operators see and do, for admin, commands and MCP
    actions/        change things
    doctor/         examine the installation
    reporting/      read, search and mask; find problems
  admin/            the admin's pages
  management/       the commands
  observability/    metrics, health checks, tracing and MCP

Support
  testing/          helpers for a project's tests
  embedded/         a PostgreSQL server for demos and tests
  utils/            helpers that know nothing of jobs
"""
# The tree shows the subfolders of these.
PARTS = ("storage", "runtime", "operations")
# Django defines what these folders hold.
DJANGO_FOLDERS = ("locale", "migrations", "static", "templates", "templatetags")

MODULES = (
    """Beside them, `conf.py` has the settings, and `features.py` lists the features that plug into a job's way."""
)

ANSWERS = {
    "a job created": "`tasks/create.py`, then `storage/jobs/inserting.py`",
    "a limit checked": "`admit()` in `limits/admission.py` at enqueue. Before the run, `acquire()` in "
    "`limits/acquiring.py`, whose SQL compares the slot with the limit in `may_start()` of `concurrency/sql.py`.",
    "a parked job let in": "`limits/promoting.py`",
    "a job claimed": "`worker/loops/consumer.py` decides when, and `storage/queues/claimer.py` claims.",
    "a job run": "`runtime/execution/executor.py`, called from `worker/pools/`",
    "a lease renewed": "`renew()` in `storage/queues/leases.py`, called by `worker/loops/heartbeat.py`, "
    "or by `worker/supervisor/lease_renewal.py` if that thread is blocked",
    "a retry decided": "`runtime/execution/deciding.py`",
    "a job ended": "`_store()` in `storage/jobs/end.py` stores the outcomes that `worker/loops/completer.py` collects. "
    "`concurrency/handover.py` is its shortcut for a limited job, and `storage/jobs/operations.py` cancels.",
    "a crash repaired": "`worker/supervisor/recovery.py`, `storage/jobs/recover.py`",
}

FURTHER = """To follow a call, see the tables of [hooks](../docs/architecture/hooks.md) and of
[a job's transitions](../docs/architecture/transitions.md). [Architecture](../docs/architecture/index.md) has the layers,
and the [glossary](../docs/glossary.md) and the [internal terms](../docs/architecture/glossary.md) define the words."""


def page() -> str:
    """Return the map. Raise if the tree is out of date, so that a new folder cannot be forgotten."""
    files = (file for parent in ("", *PARTS) for file in (PACKAGE / parent).glob("*/__init__.py"))
    existing = {file.parent.relative_to(PACKAGE).as_posix() for file in files} - set(DJANGO_FOLDERS)
    if difference := _folders_in_tree() ^ existing:
        raise ValueError(f"Expected TREE to list the package's folders, but they differ in {sorted(difference)}.")
    answers = table(("Where is", "Files"), ((f"{question}?", files) for question, files in ANSWERS.items()))
    return "\n\n".join([INTRO, f"```text{TREE}```", MODULES, "## Where to find things", answers, FURTHER])


def _folders_in_tree() -> set[str]:
    folders, parent = set(), ""
    for line in TREE.splitlines():
        name = line.partition("/")[0].strip()
        if line.startswith("    "):
            folders.add(f"{parent}/{name}")
        elif line.startswith("  "):
            parent = name
            folders.add(name)
    return folders
