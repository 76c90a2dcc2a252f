"""The argument types for the options of `runworker`. Each parses a string or raises ArgumentTypeError."""

from __future__ import annotations

import math
from argparse import ArgumentTypeError
from ipaddress import IPv6Address
from typing import Final

from django_pgbus.utils.durations import parse_seconds
from django_pgbus.worker.cpus import usable_cpus

MAX_NAME_LENGTH: Final = 63
MAX_PORT: Final = 65_535
MIN_BYTES_WITHOUT_UNIT: Final = 16 << 20  # No process fits in less, so kilobytes or megabytes were meant.
BYTES_BY_UNIT: Final = {"": 1, "B": 1, "K": 1 << 10, "M": 1 << 20, "G": 1 << 30, "T": 1 << 40}


def seconds(text: str) -> float:
    """Parse a number of seconds, or a duration such as 10min, that may be zero."""
    try:
        value = parse_seconds(text)
    except ValueError as error:
        raise ArgumentTypeError(str(error)) from None
    if not 0 <= value < math.inf:  # also rejects NaN
        raise ArgumentTypeError(f"Expected a finite number of seconds that is not negative, got {text!r}.")
    return value


def positive_seconds(text: str) -> float:
    """Parse a number of seconds greater than zero."""
    value = seconds(text)
    if value == 0:
        raise ArgumentTypeError(f"Expected a number of seconds above 0, got {text!r}.")
    return value


def count(text: str) -> int:
    """Parse a positive integer."""
    try:
        value = int(text)
    except ValueError:
        raise ArgumentTypeError(f"Expected a whole number, got {text!r}.") from None
    if value < 1:
        raise ArgumentTypeError(f"Expected a whole number of at least 1, got {value}.")
    return value


def concurrency(text: str) -> int | None:
    """Parse a positive integer or "auto". As in Celery, "0" and "" leave the choice to the settings, so return None."""
    if text.strip().lower() == "auto":
        return usable_cpus()
    return None if text in {"", "0"} else count(text)


def pool(text: str) -> str:
    """Return the name of a pool, unless it is one of Celery's pools that have no counterpart."""
    if text in {"gevent", "eventlet", "custom"}:
        raise ArgumentTypeError(f"The pool {text!r} is not supported. Use --pool=threads with -c, or --pool=prefork.")
    return text


def size(text: str) -> int:
    """Parse a size such as 512M, 1.5G or 300000K into bytes. The units are powers of 1024."""
    normalized = text.strip().upper().removesuffix("B").removesuffix("I")  # "2GB" and "2GiB" become "2G".
    last_character = normalized[-1:]
    unit = last_character if last_character.isalpha() else ""
    try:
        value = float(normalized.removesuffix(unit))
    except ValueError:
        value = math.nan  # This fails the check below.
    if unit not in BYTES_BY_UNIT or not 0 < value < math.inf:
        raise ArgumentTypeError(f"Expected an amount of memory, such as 512M or 2G, got {text!r}.")
    if text.strip()[-1].isdigit() and value < MIN_BYTES_WITHOUT_UNIT:
        raise ArgumentTypeError(
            f"Expected an amount of memory with a unit, such as 512M or 2G, got {text!r}, which is too small to be bytes."
        )
    return int(value * BYTES_BY_UNIT[unit])


def address(text: str) -> tuple[str, int]:
    """Parse "8001", "127.0.0.1:8001" or "[::1]:8001" into (host, port). An empty host means all interfaces."""
    host, _, port = text.rpartition(":")
    if not (port.isascii() and port.isdigit() and int(port) <= MAX_PORT):
        raise ArgumentTypeError(f"Expected a port, such as 8001 or 127.0.0.1:8001, got {text!r}.")
    # Refuse an IPv6 address without a port. "::1" would otherwise be read as the host ":" and the port 1.
    has_brackets = host.startswith("[") and host.endswith("]")
    if ":" in host and not has_brackets and not _is_ipv6(host):
        raise ArgumentTypeError(f"Expected an IPv6 address in brackets and a port, such as [::1]:8001, got {text!r}.")
    return host.removeprefix("[").removesuffix("]"), int(port)


def _is_ipv6(host: str) -> bool:
    try:
        IPv6Address(host)
    except ValueError:
        return False
    return True


def name(text: str) -> str:
    """Parse --name, which the admin shows on its Workers page."""
    if not 0 < len(text) <= MAX_NAME_LENGTH or not text.isprintable():
        raise ArgumentTypeError(
            f"Expected a name of 1 to 63 printable characters, got {text!r} ({len(text)} characters)."
        )
    return text
