"""The site's `manage.py`. Each worker process imports it too."""

import os
import signal
import sys

NEIGHBOURS = os.environ["SITE_NEIGHBOURS"].split()
OWN_PORTS = {int(port) for port in os.environ["SITE_PORTS"].split()}


def stay_on_loopback(event, arguments):
    """Refuse connections to anything but the collector, in case a new release of an agent adds an endpoint."""
    if event in {"socket.connect", "socket.sendto"} and isinstance(address := arguments[1], tuple):
        allowed = address[0] == "127.0.0.1" and address[1] in OWN_PORTS
    elif event in {"socket.getaddrinfo", "socket.gethostbyname", "socket.gethostbyaddr"}:
        address = arguments[0]
        allowed = address in {"127.0.0.1", "localhost", os.environ["SITE_DATABASE_HOST"]}
    else:
        return
    if not allowed:
        print(f"Refused {event} for {address!r}.", file=sys.stderr)
        raise OSError(f"The test site may contact only its collector, not {address!r}.")


sys.addaudithook(stay_on_loopback)

if "datadog" in NEIGHBOURS:
    import ddtrace.auto  # noqa: F401

if "newrelic" in NEIGHBOURS:
    import newrelic.agent
    from newrelic.common import system_info

    system_info.getips = list  # It connects a UDP socket to a public address, and no setting turns that off.
    newrelic.agent.initialize("newrelic.ini")

if __name__ == "__main__":
    from django.core.management import execute_from_command_line

    # A shell's background job ignores SIGINT, and so do its children.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    execute_from_command_line(sys.argv)
