"""
The checks of `pgbus_doctor`. `checklist.py` lists and runs them.

They examine the installation, such as the server's settings. For the state of the work, `problems.py` prints the
problems of `operations/reporting/health/`. The system checks are in `checks.py`.
"""
