"""Build the table of layers from the contract of import-linter in `pyproject.toml`."""

from __future__ import annotations

import re
import tomllib

from generators.common import ROOT, table


def page() -> str:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
    contract = next(c for c in project["tool"]["importlinter"]["contracts"] if c["id"] == "layers")
    rows = [(", ".join(f"`{name.strip(' ()')}`" for name in re.split("[|:]", layer)),) for layer in contract["layers"]]
    return table(("Layer (imports only from the rows below it)",), rows)
