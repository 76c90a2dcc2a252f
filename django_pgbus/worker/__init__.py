"""
The worker: the long-running processes that `manage.py runworker` starts.

The worker decides when and where a job runs (`loops/consumer.py`), and renews its leases (`loops/heartbeat.py`). The
steps of the run itself are in `runtime/execution/`.

`runworker` becomes a supervisor process, which spawns the worker processes that claim and run jobs. Start reading at
`run.py` for the supervisor and at `process.py` for a worker process.

- `supervisor/` starts, replaces and stops worker processes, and requeues their jobs after a crash.
- `loops/` holds the background threads that claim jobs, store outcomes, send heartbeats and do maintenance. Streams,
  schedules and inboxes have a `loop.py` in their own folders.
- `claiming/` holds the steps of the consumer, the loop that claims jobs.
- `pools/` holds the three places in which jobs run: threads, an event loop, and the children of the process pool.
- `process.py` builds a worker process from these, and from the following parts:
    - `background_threads.py` starts and stops the loops, and `routing.py` passes news from one loop to the others.
    - `declaring.py` stores the code's release and subscriptions, and `stages.py` loads the code and calls the features.
    - `status.py` says what the process is doing, for the worker's row and for `/ready`.
    - `lost_runs.py` stops the runs that were cancelled or have lost their lease.
    - `exit_watch.py` decides when the process exits, and `draining.py` shuts it down.
- `reports.py` and `shared_memory.py` are the pipe and shared memory between a worker process and the supervisor.
- `config.py` parses the configuration, and `shutdown.py` handles stop signals.
- `inventory.py` reports the tasks, handlers and schedules at the start, and the queues that nothing uses.
- `models.py`, `sql.py` and `stats.py` cover the tables of running workers and of leader election.

`django_pgbus.runtime.isolation` keeps one job's connections, threads and subprocesses from affecting the next job.

A job that a shutdown interrupts is requeued once its process has exited, and no attempt is counted. After a crash, a
job that had started counts as an attempt. If the supervisor dies, its worker processes drain and exit. If they die too,
their jobs are requeued when the leases expire.
"""
