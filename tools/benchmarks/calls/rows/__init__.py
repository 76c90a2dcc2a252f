"""Each module adds its rows to `table.ROWS` when it is imported. A name has no comma, so that `--parts` can select it."""
