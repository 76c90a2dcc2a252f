"""
The progress that running jobs report.

This folder stores the latest report of each job. `live/` sends it to a browser.

    report_progress() -> Delivery.progress (memory) -> the worker's completer thread -> pgbus_progress

A job has at most one row, which records the delivery number of the claim that reported it. Readers compare that number
with the job's own, so nothing has to delete the row when a new attempt begins. A sweep deletes it after the job is gone.
"""
