"""
The checks of `pgbus_doctor`. `checklist.py` lists and runs them.

They examine the installation on request, such as the server's settings. The current health of jobs and workers is in
`operations/reporting/`, and the system checks are in `checks.py`.
"""
