import tests.processes.ledger_urls  # noqa: F401
