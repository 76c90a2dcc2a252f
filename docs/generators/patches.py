"""Build the two pages of patches from `runtime/patches.py`: one for users, and one with the reasons for maintainers."""

from __future__ import annotations

from generators.common import code_list, table

INTRO = """# Patches

Python, psycopg, Django and Celery have no hooks for some things that a worker must know, such as which job started a thread.
pgbus replaces these attributes instead. Importing pgbus replaces nothing in a module or class. With django-tenants, every
process gets one patch when Django starts, so that a call knows its tenant.

Another library, such as a monitoring agent, may wrap the same attributes before or after pgbus does. If it has already
wrapped one in a subclass, such as `threading.Timer.start`, pgbus patches that wrapper too. If it has put a proxy or a
subclass in a class's place, as Datadog does with `psycopg.Cursor`, pgbus patches the original class.

pgbus imports neither Loguru nor structlog. If one is installed but not yet imported, the worker adds a finder to
`sys.meta_path` that patches it on import. If its version lacks the attribute, the worker logs a warning and runs
without that patch.

While rate-limited jobs are about to start, a worker process also lowers `sys.setswitchinterval()` to 0.5 ms, and then
restores it. Otherwise, threads that compute would delay those jobs past their tokens. The interval applies to all
threads of the process."""

DISABLING = """## Disabling patches

If a patch collides with another library, disable its group in your settings. `pgbus_doctor` lists the disabled groups.

```python
PGBUS = {"DISABLED_PATCHES": ["threads", "logging"]}
```

A process reads the setting when it installs the patches, so `override_settings` cannot remove them.

This is what you give up:

- `threads`: A job's own threads, `ThreadPool` calls and callbacks no longer work for it. In them, `current_job()` returns
  None, no tenant is selected, `is_cancelled()` returns False, `report_progress()` does nothing,
  a workflow step raises `WorkflowError`, and log
  lines are not kept with the job. The worker does not close their connections, and their statements and programs go on when
  it stops the job. A workflow's replay takes any thread that has started during the run for the job's own. If the code
  skips a stored step, the replay can then wait for it and fail the attempt.
  Calls in a `ThreadPoolExecutor` are not affected.
- `processes`: When the worker stops a job, it finds only the children of the job's threads and their descendants, and only
  on Linux. Orphans and the programs of a coroutine go on, and can overlap a retry or the next holder of a key. The worker
  may also end the processes that the job has started for a shared pool, which breaks that pool. A job whose program fails
  because of a shutdown may use an attempt.
- `logging`: A timeout or forced cancellation can arrive inside a log call. A handler may then swallow it, or leave a lock
  taken that other jobs need. This includes Loguru and structlog.

In the process pool, all threads of a child still work for its job. You cannot disable `threads` while Python lets threads
inherit a context, which is the default of free-threaded builds.

With all three disabled, every row of the contract of jobs (`tests/guarantees/table.py` in the repository) still holds.

A patch without a group cannot be disabled, because a feature would go wrong in silence. For example, without that of
`ThreadPoolExecutor.submit`, concurrent async jobs would share each other's tenant and database session."""

LIST_INTRO = """## What is patched

[Patches and hooks](../architecture/patches.md) gives the reason for each patch, and says when it is installed. It also lists
the attributes that pgbus sets on single objects, and its hooks into undocumented parts of Celery, Django, `logging` and
psycopg."""

INTERNALS_INTRO = """# Patches and hooks

[Patches](../reference/patches.md) explains how the patches affect a project, and how to disable them. This page gives the
reason for each. A child of the process pool runs one job at a time, and installs only the patches that say so."""

HOOKS_INTRO = """## Hooks into internals

These hooks rely on behaviour that Celery, Django, `logging` or psycopg does not document. The `celery` extra therefore
limits Celery's version. psycopg has no upper limit.

pgbus also reads frames and bytecode elsewhere, for example in system checks and to see what a workflow awaits, and adds
filters to Celery's loggers. In the repository, `foreign_hooks.txt` and `foreign_names.txt` in `tests/architecture` list
those uses and the private names that pgbus reads."""


def page() -> str:
    from django_pgbus.conf import PATCH_GROUPS
    from django_pgbus.runtime.patches import PATCHES

    rows = []
    for group in (*PATCH_GROUPS, None):
        names_by_owner: dict[str, list[str]] = {}
        for patch in PATCHES:
            if patch.group == group:
                names = names_by_owner.setdefault(patch.owner.replace(":", "."), [])
                names += [name for name in patch.names.split() if name not in names]
        listed = ", ".join(f"`{owner}` ({code_list(names)})" for owner, names in names_by_owner.items())
        rows.append((f"`{group}`" if group else "No group", listed))
    return "\n\n".join([INTRO, LIST_INTRO, table(("Group", "Attributes"), rows), DISABLING])


def internals_page() -> str:
    from django_pgbus.runtime.patches import HOOKS, ON_OBJECTS, PATCHES, When

    parts = [INTERNALS_INTRO]
    for when in When:
        rows = [
            (
                f"`{patch.owner.replace(':', '.')}`",
                code_list(patch.names.split()),
                f"`{patch.group}`" if patch.group else "",
                f"{patch.reason} Also in a child." if patch.also_in_pool_child else patch.reason,
            )
            for patch in PATCHES
            if patch.when is when
        ]
        parts += [f"## {when.value}", table(("Owner", "Attributes", "Group", "Reason"), rows)]
    objects = [(f"`{name}`", reason) for name, _, reason in ON_OBJECTS]
    parts += ["## On single objects", table(("Attribute", "Reason"), objects)]
    hooks = [(code_list(hook.modules.split()), hook.action, hook.if_library_changes) for hook in HOOKS]
    parts += [HOOKS_INTRO, table(("Module", "What it does", "If the library has changed"), hooks)]
    return "\n\n".join(parts)
