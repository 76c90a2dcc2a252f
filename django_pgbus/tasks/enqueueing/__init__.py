"""
The steps of an enqueue. They start in `PgbusBackend.enqueue()` and end with the INSERT in `lifecycle/enqueueing.py`.

    calls.py      check the arguments against the task's signature (`hints.py` adds advice to its errors)
    storing.py    store the job and build its result
    debounced.py  merge the calls of a debounced task
    refusals.py   report a job that a uniqueness key or a concurrency limit rejected

`bulk.py` holds the public `enqueue_many()`, which calls the backend.
"""
