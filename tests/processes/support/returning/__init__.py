"""An app that is installed only in the workers of tests/processes/test_returned_runs.py."""
