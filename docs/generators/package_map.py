"""Build `django_pgbus/README.md`, the map of the package, from the docstrings of its folders and modules."""

from __future__ import annotations

from pathlib import Path

from generators.common import PACKAGE, module_docstring, paragraphs, table

INTRO = """# The package

[The core](../docs/architecture/core.md) follows one job and one event through the main files, and
[`tests/test_core.py`](../tests/test_core.py) has one short test for each promise of the core. The
[glossary](../docs/glossary.md) and the [internal terms](../docs/architecture/glossary.md) define the words. Each folder's
`__init__.py` says more than its row here. For a narrower question, see [Where to find things](#where-to-find-things)."""

# The folders of each section, in the order in which to read them.
SECTIONS = {
    "The core: start here": "uniqueness concurrency limits events streams worker admin",
    "A job's way: the engine": "tasks storage runtime",
    "What operators see and do": "operations management observability",
    "Optional features": "schedules batches workflows insights live brokers contrib",
    "For a project's development": "testing embedded utils",
}
ENGINE_NOTE = (
    "The engine enqueues, stores and runs a plain job. It imports no feature, not even limits, events or streams."
)
# Django defines what these folders hold.
DJANGO_FOLDERS = ("locale", "migrations", "static", "templates", "templatetags")

QUESTIONS_INTRO = "Read the files of a row from left to right. Their docstrings explain the design."
# Each paragraph is a question on one line, followed by its answer.
QUESTIONS = """
Where is a job created?
`create()` in `tasks/create.py`. `storage/formats/document.py` builds its payload.

Where does a job end?
`storage/jobs/end.py` stores the outcome of a run and has `end()`. `storage/jobs/operations.py` cancels.

Where is a limit checked?
`limits/admission.py` at enqueue, and `limits/acquiring.py` just before the job runs

Where is a job claimed?
`worker/loops/consumer.py` decides when, `worker/claiming/claims.py` how many, `storage/queues/claimer.py` claims, and
`CLAIM`
in `storage/queues/claim_sql.py` is the SQL.

Where does a job run?
`worker/pools/threads.py`, `worker/pools/coroutines.py` or `worker/pools/child.py`, then `runtime/execution/executor.py`

Which processes and threads does a worker have?
`worker/__init__.py`, `worker/loops/__init__.py`, and `worker/pools/__init__.py` for the process pool

When and how does a worker process exit?
`worker/exit_watch.py` decides when, and `worker/draining.py` shuts it down.

How does a worker learn of a job?
`storage/queues/wake.py` notifies, and `worker/claiming/finder.py` reads the notifications and polls.
`worker/claiming/turns.py` decides which process claims, and `worker/claiming/fast_poll.py` how often.

When is an outcome stored?
`worker/loops/completer.py`

What follows a failure?
`runtime/execution/deciding.py` chooses a retry, a wait or a dead letter. `runtime/execution/concluding.py` reports
every ending, with
the signals in `runtime/execution/endings.py`.

Where do I keep state about a run?
In the module that owns it. `storage/queues/run_state.py` explains how it reaches a child of the process pool.

Where is a renamed task or handler resolved?
`storage/releases/renames.py`

Where is a rename without an alias noticed?
`storage/releases/lookalikes.py`

Where is middleware applied?
`tasks/middleware.py` captures context such as the active language at enqueue, and `runtime/execution/wrapping.py` wraps the
run.

What is patched?
`runtime/patches.py` has the table, which [Patches](../docs/architecture/patches.md) shows.
`runtime/execution/threads.py` and
`runtime/isolation/` have most of the wrappers.

How do updates reach a browser?
`live/responses.py` sends them, `live/hub.py` shares the connections, and `live/positions.py` reads a stream in order.

Where is a concurrency slot passed to the next job?
`worker/loops/handover.py` decides who runs that job, and `concurrency/handover.py` has the transition.

Where is a concurrency slot released?
`on_end()` in `limits/hooks.py`, `free()` in `concurrency/semaphore_slots.py`

How does a rate limit work?
`limits/rate/__init__.py` explains it. `limits/rate/backlog.py` chooses the next job, `limits/rate/pacing.py` has the
transactions, and `limits/rate/starts.py` the timing.

How does a circuit breaker work?
`limits/breakers/__init__.py` explains it. `limits/breakers/hooks.py` decides about a job, and
`limits/breakers/state.py` changes a key's
row.

What does a timeout do?
`runtime/execution/timeouts.py` raises `TaskTimeout` in a sync job's thread. `runtime/execution/awaiting.py` cancels an
async job.
`worker/supervisor/hard_timeouts.py` deals with a process that cannot stop the job itself.

What stops a run that has lost its lease?
`runtime/execution/timeouts.py` and `worker/lost_runs.py`. `utils/interrupts.py` keeps every interrupt out of log calls.

How does a [workflow](../docs/architecture/workflows.md) run?
`workflows/run.py`, `workflows/steps.py`, `workflows/sql.py`

How are [streams](../docs/architecture/streams.md) consumed?
`streams/consuming/__init__.py` lists the steps.

How do batches and events work?
The design decisions cover [counts](../docs/architecture/decisions.md#batches-count-by-inserting-rows),
[copies](../docs/architecture/decisions.md#an-event-becomes-one-job-per-handler) and
[claims](../docs/architecture/decisions.md#event-claims-have-leases).

Where does the Locks page get its data?
See [From SQL to the Locks page](../docs/architecture/index.md#from-sql-to-the-locks-page).

Where is an admin page?
`admin/__init__.py` lists them. `admin/entries.py` has their routes and permissions, and `admin/stand_ins.py` imports
each at its first use.

Where is an MCP tool?
`observability/mcp/tools/__init__.py` lists the functions. `observability/mcp/tool.py` derives their schemas from
annotations and docstrings, and `observability/mcp/server.py` calls them.

What does the database do by itself?
`migrations/` defines the [triggers](../docs/architecture/tables.md#triggers).

How are jobs searched?
`operations/reporting/scan.py` reads the job tables in bounded steps, and `operations/reporting/search_text.py` decides
on masked values
whether a job matches.

What happens after a crash?
`worker/supervisor/recovery.py`, `storage/jobs/recover.py`

Where do I add an operator's action?
`operations/actions/base.py` (one object) or `operations/actions/jobs/` (jobs) defines it once. `admin/common/objects.py` and
`management/cli/base.py` render an action on one object.

Where do I add a subcommand of `manage.py pgbus`?
`management/cli/__init__.py`, `management/commands/pgbus.py`
"""


def page() -> str:
    """Return the map. Raise if a folder is in no section, so that a new folder cannot be forgotten."""
    listed = {name for names in SECTIONS.values() for name in names.split()}
    existing = {file.parent.name for file in PACKAGE.glob("*/__init__.py")} - set(DJANGO_FOLDERS)
    if listed != existing:
        raise ValueError(
            f"Expected SECTIONS to list the package's folders, but they differ in {sorted(listed ^ existing)}."
        )

    parts = [INTRO]
    for heading, names in SECTIONS.items():
        parts.append(f"## {heading}")
        if heading.endswith("the engine"):
            parts.append(ENGINE_NOTE)
        parts.append(_folder_table(names.split()))

    django_folders = ", ".join(f"`{name}/`" for name in DJANGO_FOLDERS)
    parts += ["## Single modules", _module_table(), f"The other folders are those of any Django app: {django_folders}."]
    parts += ["## Where to find things", QUESTIONS_INTRO, _question_table()]
    return "\n\n".join(parts)


def _folder_table(names: list[str]) -> str:
    """Return a table with the first two paragraphs of each folder's docstring."""
    rows = []
    for name in names:
        content, place, *_ = _paragraphs(PACKAGE / name / "__init__.py")
        rows.append((f"[`{name}/`]({name})", content, place))
    return table(("Folder", "Content", "Its place among the others"), rows)


def _module_table() -> str:
    rows = [(f"[`{file.name}`]({file.name})", _paragraphs(file)[0]) for file in sorted(PACKAGE.glob("[a-z]*.py"))]
    return table(("Module", "Content"), rows)


def _question_table() -> str:
    entries = (entry.split("\n", 1) for entry in QUESTIONS.strip().split("\n\n"))
    return table(("Question", "Files"), [(question, answer.replace("\n", " ")) for question, answer in entries])


def _paragraphs(file: Path) -> list[str]:
    return paragraphs(module_docstring(file))
