"""
The subcommands of `manage.py pgbus`, which show and steer the queue from a terminal.

A subcommand builds a JSON document first and renders its text from that document, so both forms hold the same data. The
fields of these documents are public: `docs/reference/json-output.md` lists them. All output goes through `console.py`,
which escapes control characters.

To add a subcommand, define a `Subcommand` and list it in `commands/pgbus.py`.
"""
