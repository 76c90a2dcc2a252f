"""
Idempotent event handlers: a handler completes at most once per event, even if the event arrives several times.

Before a worker runs such a handler, it writes a claim: a row for the pair (event, handler). The transaction that archives
the job marks the claim as completed. Until then the claim is pending. A pending claim names the run that holds it, by job
id and delivery number (which rises each time a worker takes the job). It also has a lease, which the heartbeat renews
together with the job's lease.

When the leases of both the claim and its job have expired, another run may take over the claim with one
conditional UPDATE. The old run is invalidated first, so it can no longer record a result. A crash therefore loses no
event, and a handler that is merely slow keeps its claim.

A job that finds an existing claim is skipped only if another job has handled the event or will handle it. If no such job
exists, the job is not skipped, but waits until it can take over the claim.

Skipped jobs, and events that matched no handler, are counted by inserting rows into `pgbus_event_counts`.
"""
