"""
Consume a stream: lease ranges of entries, call the handler, and retry entries that failed.

Each worker process has one stream loop, a thread that claims entries and stores results for all its consumer groups:

- `loop.py` runs the rounds. Begin here.
- `declaring.py` stores the groups in the database.
- `claiming.py` claims ranges and retry entries, and `results.py` stores what the handlers have done.
- `fence.py` decides when the cursor may pass a gap.
- `standby.py` decides when to leave a group's entries to another process.
- `routing.py` turns entries into jobs, for a group with `route_to`.

Each group that runs a handler also has a handler thread:

- `group_runner.py` has that thread, and the state of the group in this process.
- `handling.py` divides the entries of one lease into calls. `retries.py` prepares that for a retry entry.
- `executing.py` runs one call, in a transaction if the handler is transactional. `calling.py` invokes the handler.

Both threads use:

- `leases.py`, which claims, renews and ends the leases on ranges.
- `progress.py`, which records how far the handler has come under one lease.
- `keys.py`, which keeps entries with the same key in order.
- `backing_off.py`, which makes a whole group wait after `TryLater`.

docs/architecture/streams.md explains the design, and proves that no entry is skipped.
"""
