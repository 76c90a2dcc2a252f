import tests.processes.support.ledger_urls  # noqa: F401
