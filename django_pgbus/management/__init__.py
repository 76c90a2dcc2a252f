"""
The management commands: `runworker`, `pgbus` and the others.

They parse options and print. The work is done in `worker/`, `operations/actions/`, `operations/reporting/` and
`operations/doctor/`.
"""
