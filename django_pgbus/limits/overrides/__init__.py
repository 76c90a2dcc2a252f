"""
Overrides: limits that are set at run time for one concurrency or rate key, and replace the limit that its tasks declare.

They have their own table, because the rows of unused semaphores and rate keys are deleted. The statements that assign slots
and tokens read it with `override()` of `queues/fragments.py`, so an override costs no statement. An override of 0 *pauses*
its key.

- `Semaphore.capacity` remains the declared limit, while a rate key's row has the limit that was last applied.
- The statement that changes an override also notifies the workers, inside the transaction. They therefore learn of the
  change even if the caller dies just after its commit.
- A pause does not recall buffered jobs: they start at once or go back to their queue. A job that is claimed later gives
  up its slot.
- The trigger `pgbus_check_pauses` parks the job of a paused key if the worker that claims it cannot read overrides.
"""
