"""
Overrides: limits that are set at run time for one concurrency or rate key, and replace the limit that its tasks declare.

They have their own table, because the rows of unused semaphores and rate keys are deleted. The statements that assign slots
and tokens read it with `override()` of `queues/fragments.py`, so an override costs no statement. An override of 0 *pauses*
its key.
"""
