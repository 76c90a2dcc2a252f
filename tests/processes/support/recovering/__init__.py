"""An app with stream consumers, installed only in the workers of tests/processes/test_stream_recovery.py."""
