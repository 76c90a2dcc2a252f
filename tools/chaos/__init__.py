"""
Every kind of work under every kind of fault, and a checker that knows nothing of how the product works inside.

`python3 dev.py chaos` runs it. README.md describes the workload, the faults and the checks.
"""
