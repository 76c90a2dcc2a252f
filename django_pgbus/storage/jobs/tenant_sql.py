"""The SQL that tells which tenant a job or batch belongs to."""

import json

from django_pgbus.storage.formats.document import TENANT_ID
from django_pgbus.storage.postgres import Statement
from django_pgbus.storage.queues.fragments import ALL_JOB_TABLES

_PAYLOADS = "SELECT id, payload::text AS payload FROM {} WHERE id = ANY (%(ids)s::bigint[])"


def _safe_json(text: str) -> str:
    r"""
    Return SQL that casts the expression `text` to json, with its Unicode escapes disabled.

    PostgreSQL's JSON operators fail on some escapes, such as `\u0000`. That one becomes the harmless `\/u0000`.
    """
    return f"replace({text}, chr(92) || 'u', chr(92) || '/u')::json"  # chr(92) is the backslash.


_CONTEXT = f"{_safe_json('job.payload')} -> 'context'"
# The tenant that `job` stores in its payload, under the name of the tenants' `middleware`. It is '' for the public schema.
_JOB_TENANT = f"coalesce({_CONTEXT} ->> %(middleware)s::text, '')"


def spellings(text: str) -> list[str]:
    """Return the ways in which `_safe_json()` may read a text in a payload, such as müller and m/u00fcller."""
    return [text, json.loads(json.dumps(text).replace("\\u", "\\/u"))]


# Whether `job` is the tenant's whose name and id have these `spellings()`. If either has no id, the name decides.
IS_OF_TENANT = f"""({_JOB_TENANT} = ANY (%(names)s::text[])
    AND ({_CONTEXT} ->> '{TENANT_ID}' = ANY (%(tenant_ids)s::text[])) IS NOT FALSE)"""

# For each stored job or batch, whether it is the tenant's own or the public schema's. Their ids come from one sequence.
VISIBILITY = Statement(
    sql=f"""
    SELECT job.id, {IS_OF_TENANT} OR {_JOB_TENANT} = '' AS is_visible
    FROM ({" UNION ALL ".join(_PAYLOADS.format(table) for table in ALL_JOB_TABLES)}) AS job
    UNION ALL
    SELECT id, tenant IS NULL OR (tenant = %(tenant)s::text AND (tenant_id = %(tenant_id)s::text) IS NOT FALSE)
    FROM pgbus_batches
    WHERE id = ANY (%(ids)s::bigint[])
    """
)
