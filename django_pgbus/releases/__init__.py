"""
Know which releases of the project's code are deployed, and what each declares.

Old and new code run side by side during a deploy. A process that lacks a task, handler, topic or limit therefore never
concludes by itself that it was removed: it asks `known.py`. `migrate` and each worker process store their release
(`own.py`), and a worker's row names the release that it runs. `View.identity()` finds a declaration under the names
that other releases have for it (`renames.py`).

A feature takes part through its `declarations` module, which lists `Kind` objects as `KINDS`. Whoever stores a
release passes in those and the kinds of tasks, from `tasks.declarations.all_kinds()`.
"""
