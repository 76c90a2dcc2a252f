"""The SQL that tells which tenant a job or batch belongs to."""

from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import ALL_JOB_TABLES

_PAYLOADS = "SELECT id, payload::text AS payload FROM {} WHERE id = ANY (%(ids)s::bigint[])"


def _safe_json(text: str) -> str:
    r"""
    Return SQL that casts the expression `text` to json, with its Unicode escapes disabled.

    PostgreSQL's JSON operators fail on some escapes, such as `\u0000`. That one becomes the harmless `\/u0000`.
    """
    return f"replace({text}, chr(92) || 'u', chr(92) || '/u')::json"  # chr(92) is the backslash.


# The tenant that `job` stores in its payload, under the name of the tenants' `middleware`. It is '' for the public schema.
JOB_TENANT = f"coalesce({_safe_json('job.payload')} -> 'context' ->> %(middleware)s::text, '')"

# A payload may spell the tenant's name with or without Unicode escapes. `_safe_json()` garbles the escapes, so the wanted
# name is compared both as it is and garbled in the same way.
# `#>> '{}'` converts a JSON string to text.
_PLAIN_NAME = "%(tenant)s::text"  # such as müller
_ESCAPED_NAME = _safe_json("%(tenant_json)s::json::text") + " #>> '{}'"  # such as m/u00fcller
TENANT_NAMES = f"{_PLAIN_NAME}, {_ESCAPED_NAME}"

# For each stored job or batch, whether it is the tenant's own or the public schema's. Their ids come from one sequence.
VISIBILITY = Statement(
    sql=f"""
    SELECT job.id, {JOB_TENANT} IN ('', {TENANT_NAMES}) AS is_visible
    FROM ({" UNION ALL ".join(_PAYLOADS.format(table) for table in ALL_JOB_TABLES)}) AS job
    UNION ALL
    SELECT id, tenant IS NULL OR tenant = {_PLAIN_NAME}
    FROM pgbus_batches
    WHERE id = ANY (%(ids)s::bigint[])
    """
)
