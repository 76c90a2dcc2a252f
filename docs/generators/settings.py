"""Build the page of the `PGBUS` setting from `conf.Settings`."""

from __future__ import annotations

import re
from dataclasses import fields
from typing import Any

from generators.common import PACKAGE, table

INTRO = """# Settings

Configure pgbus with the `PGBUS` dict in your project's settings. Every key is optional:

```python
PGBUS = {"VISIBILITY_TIMEOUT": 30, "SHUTDOWN_GRACE": 60}
```

Values may be strings, so that they can come from environment variables: `"30"`, `"0.5"`, `"10min"`, `"true"`
(or `yes`, `on`, `1`) and `"false"` (or `no`, `off`, `0`). An empty string means the default.

pgbus reads the dict on first use, and again after `override_settings`. The system check
[pgbus.E001](checks.md) reports unknown keys and invalid values."""

ACCEPTS = {
    "patch_groups": "list",
    "duration": "seconds or timedelta",
    "count": "integer",
    "number": "number",
    "share": "number",
    "text": "string",
    "flag": "True or False",
    "start_method": "`fork` or `spawn`",
    "keep_log": "`failed`, `always` or `never`",
    "pool": "`thread` or `process`",
    "paths": "list of dotted paths",
    "names": "list of names",
    "sections": "dict of dicts",
}


def page() -> str:
    from django_pgbus.conf import Settings

    code = "".join(file.read_text(encoding="utf-8") for file in PACKAGE.rglob("*.py"))
    rows = []
    for field in fields(Settings):
        kind, low = field.metadata["kind"].rstrip("?"), field.metadata["low"]
        accepts = (
            ACCEPTS[kind]
            + (f", at least {low:g}" if low is not None else "")
            + (", at most 1" if kind == "share" else "")
        )
        if field.default is None:
            accepts += ", or None"
        meaning = field.metadata["text"]
        if not re.search(rf"\.{field.name}\b", code):
            meaning += " *Has no effect in this version.*"
        rows.append((f"`{field.name}`", _value(field.default, field.metadata["unit"]), accepts, meaning))
    return "\n\n".join([INTRO, table(("Key", "Default", "Accepts", "Meaning"), rows)])


def _value(value: Any, unit: str) -> str:
    if unit == "s" and value is not None:
        number = f"`{int(value) if value == int(value) else value}` s"
        return number if _span(value) == f"{value:g} s" else f"{number} ({_span(value)})"
    if unit == "bytes":
        return f"`{value}` ({value / (1 << 20):g} MiB)"
    return f"`{value!r}`"


def _span(seconds: float) -> str:
    for name, size in (("days", 86400), ("min", 60)):
        if seconds >= size and seconds % size == 0:
            return f"{seconds / size:g} {name}"
    return f"{seconds:g} s"
