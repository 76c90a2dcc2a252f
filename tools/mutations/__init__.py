"""
Check that the tests notice deliberate defects.

    python -m tools.mutations                       apply each mutation in turn
    python -m tools.mutations NAME ...              apply only these
    python -m tools.mutations --list                list them, and check that each still applies
    python -m tools.mutations NAME --chaos="--minutes 1"      run the chaos test instead of pytest

Each mutation is applied to a temporary copy of the project, never to the checkout. The results are:

    caught               a test failed with the mutation and passes without it
    survived             all tests passed
    no longer applies    the package does not contain the mutation's text exactly once; update catalog.py
    error                the run shows nothing, for example because the tests could not be collected

The exit code is 0 only if every mutation was caught.
"""
