"""The modules that build the generated pages. `docs/generate.py` lists the pages, and writes them."""
