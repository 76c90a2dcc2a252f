"""
Know which releases of the project's code are deployed, and what each declares.

A release is a version of the project that uses django-pgbus. The versions of django-pgbus's own tables are in
`migrations/`.

Old and new code run side by side during a deploy. A process that lacks a task, handler, topic or limit therefore never
concludes by itself that it was removed: it asks `known.py`. `migrate` and each worker process store their release
(`own.py`), and a worker's row names the release that it runs. `View.identity()` finds a declaration under the names
that other releases have for it (`renames.py`).

A feature takes part through its `declarations` module, which lists `Kind` objects as `KINDS`. Whoever stores a
release passes in those and the kinds of tasks, from `tasks.declarations.all_kinds()`.

These modules act on the releases:

- `needs.py` decides how long a job waits for missing code, and `storage/jobs/missing_code.py` parks it.
- `worker/broken_modules.py` decides whether a failed import keeps the worker from being ready.
- `events/reconciling.py` rewrites the subscriptions.
- `as_declared_now()` in `tasks/rules.py` applies the strictest terms that a running release has for a rule.
  `tasks/late_binding.py` gives a claimed job the rules that it lacks.
- `lookalikes.py` holds back a handler, consumer group or schedule that seems to have been renamed.
- `first_names.py` finds the name from before a rename, which default keys, idempotency claims and schedules keep.

A plain job whose code the process has causes no read of the releases.
"""
