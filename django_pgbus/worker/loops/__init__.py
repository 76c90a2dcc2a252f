"""
The background threads of a worker process.

- `consumer.py` claims jobs, moves due jobs to their queues, and rescans.
- `completer.py` stores outcomes, progress, logs and run statistics. Claims pause while it is far behind. It uses
  `handover.py` to pass on concurrency slots, and `delayed_successes.py` to retry the successes that it could not store.
- `heartbeat.py` renews the leases of jobs, concurrency slots and event claims. It also stores the stacks of long jobs,
  updates the worker's row, and takes part in the election of the dispatcher.
- `listener.py` receives notifications, and tests once a minute that they arrive.
- `dispatcher.py` runs the sweeps that `sweeps.py` lists, in the one elected process. A worker that supports more
  features takes the role from an older one.
- `deadlines.py` interrupts sync jobs that time out or have lost their lease.

Other folders have threads too:

- `worker/reports.py` reports claimed, started and finished jobs to the supervisor.
- `schedules/loop.py` fires due schedules.
- `streams/consuming/loop.py` claims stream entries for consumer groups.
- `brokers/inbox/loop.py` stores the messages of inboxes. One more thread per inbox fetches and acknowledges them.
- `limits/rate/starts.py` passes rate-limited jobs to a thread when their tokens are due.
- `runtime/execution/sampling.py` reads the stacks of long jobs for the heartbeat.
- `storage/postgres/idle_transactions.py` keeps the server from ending a transaction in which slow code runs.
"""
