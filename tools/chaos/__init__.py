"""
Run every kind of work under every kind of fault, and check the guarantees from outside the package.

`python3 dev.py chaos` runs it. README.md describes the scenarios, the workload, the faults and the checks.
"""
