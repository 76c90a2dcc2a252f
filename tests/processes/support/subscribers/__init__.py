"""An app with event handlers, installed only in the workers of tests/processes/test_events.py."""
