"""
The tables of durable workflows, and their SQL.

    pgbus_steps               one row for each named step of a job
    pgbus_workflow_waits      one row for each job that waits for a message
    pgbus_workflow_messages   messages that no job has received yet

The public functions are in `workflows/`.
"""
