"""An app whose worker freezes or is slow inside a transaction, installed only in test_idle_transactions.py."""
