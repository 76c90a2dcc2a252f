"""Jobs in PostgreSQL: their tables, their stored formats, and every change of their state."""
