"""The checks of `pgbus_doctor` that the database role has every privilege a worker needs, and that visitors have none."""

from __future__ import annotations

from typing import Any, Final

from django_pgbus.doctor import sql
from django_pgbus.plugins.findings import Finding, Findings, Grade

# The functions that pgbus calls.
# Every role may execute them by default, but a hardened server may have revoked that privilege.
FUNCTIONS: Final = (
    "pg_advisory_unlock",
    "pg_advisory_xact_lock",
    "pg_advisory_xact_lock_shared",
    "pg_control_system",
    "pg_current_snapshot",
    "pg_current_xact_id",
    "pg_notify",
    "pg_postmaster_start_time",
    "pg_relation_filenode",
    "pg_sequence_last_value",
    "pg_stat_get_bgwriter_stat_reset_time",
    "pg_terminate_backend",
    "pg_try_advisory_lock",
    "pg_try_advisory_xact_lock",
    "pgbus_attach_partition",
    "pgbus_create_log",
    "pgbus_detach_partition",
    "pgbus_drop_partition",
)
VIEWS: Final = ("pg_locks",)
# The roles under which Supabase's Data API runs the requests of anonymous and signed-in visitors.
VISITOR_ROLES: Final = ("anon", "authenticated")


def check() -> Findings:
    """Check the privileges on the schema, tables, sequences and functions."""
    me = sql.ROLE.row()
    rows = sql.MISSING_PRIVILEGES.rows()
    found = [finding for row in rows for finding in _relation(me.role, row)]
    if not any(row.name == "pgbus_messages" for row in rows):
        closed = [_lacks(me.role, "USAGE", row.name, "SCHEMA ") for row in sql.CLOSED_SCHEMAS.rows()]
        found += closed or [
            Finding(
                Grade.FAIL,
                "permissions",
                f"role {me.role} has no table pgbus_messages in its search_path",
                "Run `manage.py migrate`, or add the schema of the tables to the search_path of the role.",
                "search_path",
            )
        ]
    found += [
        _lacks(me.role, "EXECUTE", row.name, "FUNCTION ") for row in sql.FORBIDDEN_FUNCTIONS.rows(names=[*FUNCTIONS])
    ]
    found += [_lacks(me.role, "SELECT", row.name) for row in sql.FORBIDDEN_VIEWS.rows(names=[*VIEWS])]
    yield from found
    if not found:
        sees = "" if me.sees_all else "; it cannot see the age of other roles' transactions (GRANT pg_read_all_stats)"
        yield Finding(Grade.OK, "permissions", f"role {me.role} has all privileges that a worker needs{sees}")


def exposure() -> Findings:
    """Warn if Supabase's default grants let visitors read the arguments of jobs, or enqueue any task."""
    rows = sql.EXPOSED_TABLES.rows(roles=[*VISITOR_ROLES])
    if not rows:
        yield Finding(Grade.OK, "exposure", f"no pgbus table is open to the role {' or '.join(VISITOR_ROLES)}")
        return
    roles = ", ".join(sorted({role for row in rows for role in row.roles}))
    # Migrations and streams create more tables, which would get the default grants again.
    defaults = (
        f"ALTER DEFAULT PRIVILEGES FOR ROLE {owner} IN SCHEMA {schema} REVOKE ALL ON TABLES FROM {roles};"
        for owner, schema in sorted({(row.owner, row.schema) for row in rows})
    )
    yield Finding(
        Grade.WARN,
        "exposure",
        f"{len(rows)} pgbus table(s) are open to {roles}, so anyone who can use Supabase's Data API may be able to "
        "read jobs and enqueue any task",
        f"{' '.join(defaults)} REVOKE ALL ON {', '.join(row.name for row in rows)} FROM PUBLIC, {roles};",
        rows[0].schema,
    )


def _lacks(role: str, privileges: str, name: str, kind: str = "") -> Finding:
    return Finding(
        Grade.FAIL,
        "permissions",
        f"role {role} lacks {privileges} on {kind.lower()}{name}",
        f"GRANT {privileges} ON {kind}{name} TO {_quoted(role)};",
        name,
    )


def _relation(role: str, row: Any) -> Findings:
    """Report a table or sequence on which the role lacks privileges, cannot see all rows or cannot manage partitions."""
    if row.lacking:
        yield _lacks(role, ", ".join(row.lacking), row.name)
    if row.hides_rows:
        yield Finding(
            Grade.FAIL,
            "permissions",
            f"row level security may hide rows of {row.name} from the role {role}",
            f"ALTER TABLE {row.name} DISABLE ROW LEVEL SECURITY, or ALTER ROLE {_quoted(role)} BYPASSRLS.",
            row.name,
        )
    if row.is_unmanaged:
        yield Finding(
            Grade.WARN,
            "permissions",
            f"role {role} cannot manage {row.name}, so workers cannot create or drop its partitions",
            f"ALTER TABLE {row.name} OWNER TO {row.manager}, and its partitions too; "
            f"GRANT CREATE ON SCHEMA {row.schema} TO {row.manager};",
            row.name,
        )


def _quoted(role: str) -> str:
    return '"{}"'.format(role.replace('"', '""'))
