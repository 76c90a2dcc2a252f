"""What developers use on their own machines: reloading, `runserver`, shells, SQLite and Windows."""
