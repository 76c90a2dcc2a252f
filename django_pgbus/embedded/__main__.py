"""
The watcher process, which stops the server once no process uses it.

Usage: python -m django_pgbus.embedded FOLDER keep|delete
"""

import os
import sys
from pathlib import Path

if __name__ == "__main__":
    os.setsid()  # Detach the watcher, so that Ctrl-C in the terminal does not stop it.
    # `EmbeddedPostgres` runs this file with `python -BIS`, which leaves only the standard library on the path.
    sys.path.append(str(Path(__file__).absolute().parents[2]))
    from django_pgbus.embedded.server import EmbeddedPostgres

    os.chdir("/")
    EmbeddedPostgres(sys.argv[1], keep=sys.argv[2] == "keep").stop_when_unused()
