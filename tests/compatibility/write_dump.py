"""
Write `dump_0_1_0.sql` with the code of a checkout of version 0.1.0 (commit ec30a51):

    PGBUS_PG_BIN=/usr/lib/postgresql/15/bin .venv/bin/python -m tests.compatibility.write_dump CHECKOUT

Use the oldest supported PostgreSQL, because newer servers load its dumps but not the other way round.
"""

import re
import subprocess
import sys
import tempfile
from pathlib import Path

from django_pgbus.embedded import EmbeddedPostgres, find_binaries
from tests.compatibility.database import DUMP, connect, empty_database, run_program

HEADER = "-- Written by django-pgbus 0.1.0 (commit ec30a51) through write_dump.py. Do not edit.\n"


def main(source):
    with tempfile.TemporaryDirectory() as folder:
        Path(folder).chmod(0o755)  # Under root, the server runs as another user.
        server = EmbeddedPostgres(Path(folder) / "server", keep=False).start()
        try:
            with empty_database(server.database()) as database:
                run_program("fill", database, source=source)
                with connect(database) as connection:
                    connection.execute("UPDATE pgbus_workers SET host = 'host'")
                options = ["--inserts", "--no-owner", "--no-privileges", server.url(database["NAME"])]
                dump = subprocess.check_output([find_binaries() / "pg_dump", *options], text=True)
        finally:
            server.stop()
    # Drop comments and psql commands, and remove the paths of this machine from the stored tracebacks.
    dump = re.sub(r"(?m)^(--.*|\\(un)?restrict .*)\n", "", dump)
    dump = re.sub(r'(File \\?")/[^"]*?/(django_pgbus|upgrade_app|site-packages)/', r"\1\2/", dump)
    DUMP.write_text(HEADER + re.sub(r"\n{2,}", "\n", dump), encoding="utf-8")


if __name__ == "__main__":
    main(sys.argv[1])
