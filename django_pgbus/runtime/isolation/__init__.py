"""
Keep what one job starts or changes from affecting the next job, and likewise for the project's tests.

`runtime/execution/` stops what a job has started when that job is interrupted. This folder notices those things, and cleans
up between jobs.

    cleanup.py           resets a thread and its database connections after each job
    interception.py      notices the programs, threads and statements that a job starts
    helper_threads.py    closes the connections of the other threads that worked for a job
    kept_sessions.py     keeps a clean database session open for the thread's next job
    event_loop.py        the event loop that async jobs share
    thread_health.py     records that one of the worker's threads has died or cannot start
    imports.py           waits for the import of an optional library, so that it can be patched
    debugging.py         explains why `breakpoint()` does nothing in a worker process
    between_tests.py     notices that one of the project's tests has ended

In these modules a *connection* is Django's object for one alias and thread, and a *session* is the driver's open
connection to the server, which Django keeps in `connection.connection`.
"""
