from tests.support.queueing import long_server_uptime  # noqa: F401  (a fixture for all tests here)
