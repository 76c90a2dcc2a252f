"""
Recurring tasks: schedules that enqueue a job for each of their slots.

A schedule creates new jobs. A single job that waits for its time is only a delayed job in `storage/queues/`.

A schedule is a row that names a task, its arguments and a timing. A slot is one of the times that the timing yields.
Every worker process fires due schedules. One transaction locks the row, enqueues the job and stores the next slot, so each
slot is enqueued exactly once, however many workers run and whenever they crash.

    timing.py        cron expressions and intervals: which slots exist
    missed.py        which overdue slots run and which are skipped, and the record of those
    definition.py    what a user declares, validated
    registry.py      @recurring, and the schedules in this process's code
    deploys.py       writes those schedules to the table, safely during a rolling deploy
    operations.py    schedule(), unschedule(), pause, resume and run now
    firing.py        the transaction that enqueues due slots
    jobs.py          enqueues the job of a slot and tracks it for overlap="skip"; current_slot()
    history.py       the record of fired slots
    clock.py         rewinds schedules after the clock was ahead
    store.py         reads and writes single rows
    loop.py          the worker's thread that fires schedules
    beat/            imports schedules from Celery beat
"""
