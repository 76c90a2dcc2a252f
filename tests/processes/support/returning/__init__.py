"""An app that is installed only in the workers of tests/processes/test_lingering_runs.py."""
