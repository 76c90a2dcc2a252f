"""An execute wrapper that stands for a query tagger, such as sqlcommenter: it adds comments to every query."""

import re
from itertools import count

_numbers = count()


def commented(sql):
    """Add a new comment before the statement, after its first keyword and at its end."""
    tag = f"/* shop's query; {next(_numbers)} */"
    tagged = re.sub(r"^\s*\w+\b", rf"\g<0> {tag}", sql)
    return f"{tag} {tagged}\n-- shop"


def comment(execute, sql, *rest):
    return execute(commented(sql) if isinstance(sql, str) else sql, *rest)


def comment_every_query(connection, **kwargs):
    """A receiver for `connection_created`."""
    if comment not in connection.execute_wrappers:
        connection.execute_wrappers.insert(0, comment)
