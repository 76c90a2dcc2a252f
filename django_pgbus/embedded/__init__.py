"""
Run a PostgreSQL server for demos and tests, without any setup.

This is a real server, which the example project and the tests of django-pgbus start. `storage/postgres/` is the code that
talks to a server.

`EmbeddedPostgres(folder).start()` starts the server for a folder, or joins it if it is already running. The server stops
after the last process that uses it has exited, even by kill -9. It listens only on a Unix socket and has no passwords,
backups or tuning, so use it only for development. Under root, the server runs as an unprivileged user.

    folder/cluster    PostgreSQL's data directory
    folder/programs   the path of the PostgreSQL binaries that created the data
    folder/lock       locked while the server is started or stopped
    folder/users      each process that uses the server holds a shared lock on this file until it exits
    folder/keeper     locked by the watcher process, which stops the server once `users` is unlocked

File locks are used because counting connections would not work: an idle runserver has none.

This package imports only the standard library, because settings modules import it and the watcher runs without
site-packages.
"""

from django_pgbus.embedded.binaries import EmbeddedPostgresError, find_binaries
from django_pgbus.embedded.server import EmbeddedPostgres

__all__ = ["EmbeddedPostgres", "EmbeddedPostgresError", "find_binaries"]
