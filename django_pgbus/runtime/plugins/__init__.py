"""
The base types of the features' background loops, doctor's checks and metrics.

This folder holds no feature. `features.py` lists the features, and `storage/jobs/hooks.py` declares where the engine calls
them.
"""
