"""
Run every kind of work under every kind of fault, and check the guarantees from outside the package.

`python3 dev.py chaos` runs it. README.md explains the options and the report, and lists the module of each check.
"""

import os
from typing import Final

# A worker process imports this package with its apps, so the children of its process pool inherit its pid here.
WORKER_PID: Final = os.getpid()
