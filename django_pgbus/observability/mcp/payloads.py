"""
Redact the payloads, results and tracebacks in MCP responses, unless the caller asks for them and the server allows it.

What is included was masked by `operations/reporting/masking.py`. Payloads are returned as JSON strings, truncated if long.
"""

from __future__ import annotations

from typing import Any, Final

from django_pgbus.conf import get_settings
from django_pgbus.observability.mcp import output
from django_pgbus.operations.reporting import masking
from django_pgbus.operations.reporting.formatting import as_json
from django_pgbus.operations.reporting.masking import Contents
from django_pgbus.tasks.masking import MASK as MASK

REDACTED: Final = "[redacted]"


def may_show(include_payload: bool) -> bool:  # noqa: FBT001  (the tool's argument is passed through)
    """Return whether the caller asked for payloads and the server allows them."""
    return include_payload and get_settings().MCP_PAYLOADS


def why_redacted(include_payload: bool) -> str:  # noqa: FBT001
    """Return a message that explains why payloads are redacted, or an empty string if they are included."""
    if may_show(include_payload):
        return ""
    if include_payload:
        return 'Payloads are redacted: this server does not allow them (PGBUS["MCP_PAYLOADS"] is False).'
    return "Payloads are redacted. Pass include_payload=true to see them, if this server allows it."


def document(contents: Contents, stored: str, *, show: bool) -> str:
    """Return the masked payload as JSON or, unless `show` is true, only the size of the `stored` payload."""
    if show:
        return output.safe_text(as_json(contents.document))
    size = len(stored.encode("utf-8", "surrogatepass"))
    return f"{REDACTED} {size:,} bytes"


def text(masked: str, *, show: bool) -> str:
    """Return a masked text or, unless `show` is true or the text is empty, a placeholder."""
    return output.safe_text(masked) if show or not masked else REDACTED


def exception_class(recorded: Any) -> str:
    """Return the stored dotted path of an exception class, or an empty string if the value is not such a path."""
    return output.safe_name(masking.exception_class(recorded))
