"""What the workload in `project/shop/tasks.py` must do, with or without neighbours."""

# What each feature records, in any order.
EFFECTS = {
    "tasks": ["plain", "many 1", "many 2", "on commit", "transactional, attempt 2", "child of attempt 2"],
    "async": ["orm", 1, "to_thread", "sync_to_async", "subprocess", "asyncio.run", "async_to_sync"],
    "threads": ["target", "timer", "subclass", "pool 1", "pool 2", "shared pool", "ThreadPool"],
    "processes": [1024, "program"],
    "failures": ["attempt 1", "attempt 2", "snoozed", "woke"],
    "limits": ["unique", "refused", "limited 1", "limited 2", "rated 1", "rated 2", "debounced 2"],
    "ordered": [[1, 0], [2, 1], [3, 2]],
    "breakers": ["down", "up"],
    "batches": [[2, 3]],
    "workflows": ["chain 12", "step", [[2, 4], "message"]],
    "schedules": [True],
    "events": ["order", "async order"],
    "streams": [1, 2, "async 2"],
    "progress": [25],
    "celery": ["plain", 3, [2, 4], "retried"],
}

# The final failures: the message of a ValueError, or the class of any other exception.
FAILURES = [
    "view",
    "task",
    "coroutine",
    "pool",
    "TaskTimeout",
    "batch member",
    "event handler",
    "stream handler",
    "celery",
]

# What is added if every sync job runs in the process pool.
FAILURES_OF_CRASHES = ["before a crash", "before a crash", "WorkerLost", "WorkerLost"]
JOBS_OF_CRASHES = [
    ("dead", "tests.real_site.project.shop.tasks.celery_crashing", 1),
    ("dead", "tests.real_site.project.shop.tasks.crashing", 2),
    ("dead", "tests.real_site.project.shop.tasks.failing_before_crash", 1),
    ("dead", "tests.real_site.project.shop.tasks.failing_before_crash", 1),
    ("succeeded", "django_pgbus.contrib.celery.running.report_ends", 1),
]
