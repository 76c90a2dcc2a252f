"""Build the table of layers from the contracts of import-linter in `pyproject.toml`."""

from __future__ import annotations

import re
import tomllib

from generators.common import ROOT, code_list, table


def page() -> str:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
    layers = {contract["id"]: contract.get("layers", []) for contract in project["tool"]["importlinter"]["contracts"]}
    rows = [(_names(layer), " > ".join(map(_names, layers.get(layer, [])))) for layer in layers["layers"]]
    return table(("Layer (imports only from the rows below it)", "Its own layers, from the top"), rows)


def _names(layer: str) -> str:
    return code_list(name.strip(" ()") for name in re.split("[|:]", layer))
