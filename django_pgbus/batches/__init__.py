"""
Batches: groups of jobs (the members) with callbacks that are enqueued when all members have ended.

The members run independently. Steps that depend on each other belong in `workflows/`.

Each member stores the id of its batch. The transaction that enqueues or ends a member inserts a row into
`pgbus_batch_counts` instead of updating the batch row, so neither callers nor workers wait for a lock on the batch.

After it commits the end of a member, a process sums the counts without locking. If no member is outstanding, the process
locks the batch and adds those rows to the totals in the batch row in a second statement. It then marks the batch as
finished and enqueues the callbacks in the same transaction. A batch that is already locked is skipped, because the process
that locked it checks the batch again after its own commit. A periodic sweep finishes any batch that was missed.

A batch is committed together with its members, so other transactions never see it partly filled. Adding members later
takes a share lock on the batch row until the caller commits, so the batch cannot finish in the meantime.
"""
