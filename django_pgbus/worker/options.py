"""Argument types for the options of `runworker`. Each parses a string or raises ArgumentTypeError."""

from __future__ import annotations

import math
from argparse import ArgumentTypeError
from ipaddress import IPv6Address
from typing import Final

UNITS: Final = {"": 1, "B": 1, "K": 1 << 10, "M": 1 << 20, "G": 1 << 30, "T": 1 << 40}


def seconds(text: str) -> float:
    """Parse a number of seconds that may be zero."""
    try:
        value = float(text)
    except ValueError:
        raise ArgumentTypeError(f"Expected a number of seconds, got {text!r}.") from None
    if not 0 <= value < math.inf:  # also rejects NaN
        raise ArgumentTypeError(f"Expected a finite number of seconds that is not negative, got {text!r}.")
    return value


def positive_seconds(text: str) -> float:
    """Parse a number of seconds greater than zero."""
    if (value := seconds(text)) == 0:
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


def size(text: str) -> int:
    """Parse a size such as 512M, 1.5G or 300000K into bytes. The units are powers of 1024."""
    bare = text.strip().upper().removesuffix("B").removesuffix("I")
    unit = bare[-1:] if bare[-1:].isalpha() else ""
    try:
        value = float(bare.removesuffix(unit) if unit else bare)
    except ValueError:
        value = math.nan
    if unit not in UNITS or not 0 < value < math.inf:
        raise ArgumentTypeError(f"Expected an amount of memory, such as 512M or 2G, got {text!r}.")
    return int(value * UNITS[unit])


def address(text: str) -> tuple[str, int]:
    """Parse "8001", "127.0.0.1:8001" or "[::1]:8001" into (host, port). An empty host means all interfaces."""
    host, _, port = text.rpartition(":")
    if not (port.isascii() and port.isdigit() and int(port) < 1 << 16):
        raise ArgumentTypeError(f"Expected a port, such as 8001 or 127.0.0.1:8001, got {text!r}.")
    if ":" in host and not (host.startswith("[") and host.endswith("]")) and not _is_ipv6(host):
        raise ArgumentTypeError(f"Expected an IPv6 address in brackets and a port, such as [::1]:8001, got {text!r}.")
    return host.removeprefix("[").removesuffix("]"), int(port)


def _is_ipv6(host: str) -> bool:
    try:
        IPv6Address(host)
    except ValueError:
        return False
    return True


def name(text: str) -> str:
    """Validate and return a worker name."""
    if not 0 < len(text) < 64 or not text.isprintable():
        raise ArgumentTypeError(
            f"Expected a name of 1 to 63 printable characters, got {text!r} ({len(text)} characters)."
        )
    return text
