"""
Write the dump of a version in `database.RELEASES` with the code of a checkout of that version:

    PGBUS_PG_BIN=/usr/lib/postgresql/15/bin .venv/bin/python -m tests.compatibility.write_dump VERSION CHECKOUT

Use the oldest supported PostgreSQL, because newer servers load its dumps but not the other way round.
"""

import re
import subprocess
import sys
import tempfile
from pathlib import Path

from django_pgbus.embedded import EmbeddedPostgres, find_binaries
from tests.compatibility.database import RELEASES, connect, dump_of, empty_database, run_program

HEADER = "-- Written by django-pgbus {} (commit {}) through write_dump.py. Do not edit.\n"


def main(release, source):
    header = HEADER.format(release, RELEASES[release])
    with tempfile.TemporaryDirectory() as folder:
        Path(folder).chmod(0o755)  # Under root, the server runs as another user.
        server = EmbeddedPostgres(Path(folder) / "server", keep=False).start()
        try:
            with empty_database(server.database()) as database:
                run_program("fill", database, release, source=source)
                with connect(database) as connection:
                    connection.execute("UPDATE pgbus_workers SET host = 'host'")
                options = ["--inserts", "--no-owner", "--no-privileges", server.url(database["NAME"])]
                dump = subprocess.check_output([find_binaries() / "pg_dump", *options], text=True)
        finally:
            server.stop()
    # Drop comments and psql commands, and remove the paths of this machine from the stored tracebacks.
    dump = re.sub(r"(?m)^(--.*|\\(un)?restrict .*)\n", "", dump)
    dump = re.sub(r'(File \\?")/[^"]*?/(django_pgbus|upgrade_app|app_[0-9_]+|site-packages)/', r"\1\2/", dump)
    dump = re.sub(r'("origin\\*":\\*"gen\d+@)[^"\\]+', r"\1host", dump)  # Celery names the sender's host.
    dump_of(release).write_text(header + re.sub(r"\n{2,}", "\n", dump), encoding="utf-8")


if __name__ == "__main__":
    main(*sys.argv[1:])
