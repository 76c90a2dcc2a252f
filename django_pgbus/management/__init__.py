"""
The management commands: `runworker`, `pgbus` and the others.

They parse options and print. The work is done in `worker/`, `actions/`, `reporting/` and `doctor/`.
"""
