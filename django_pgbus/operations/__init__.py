"""
What operators see and do. `admin/`, `management/` and `observability/` only render it.

Each row imports only from the rows below it:

    actions/      changes things: each action has a permission, a confirmation and a message
    doctor/       examines the installation
    reporting/    only reads: masked views, searches, and the problems that `pgbus status` shows

The changes themselves are made where the data is kept, as in `storage/jobs/operations.py` and `concurrency/operations.py`.
"""
