"""The checks of `pgbus_doctor` that the database role has every privilege a worker needs, and that visitors have none."""

from __future__ import annotations

from typing import Any, Final

from django_pgbus.limits import admission_sql
from django_pgbus.operations.doctor import permissions_sql
from django_pgbus.runtime.plugins.findings import Finding, Findings, Grade

# Every role may execute these by default, but a hardened server may have revoked that privilege.
CALLED_FUNCTIONS: Final = (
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
    "pgbus_archive_success",
    "pgbus_attach_partition",
    "pgbus_create_log",
    "pgbus_detach_partition",
    "pgbus_drop_partition",
    *admission_sql.FUNCTIONS,
)
VIEWS: Final = ("pg_locks",)
# The roles under which Supabase's Data API runs the requests of anonymous and signed-in visitors.
VISITOR_ROLES: Final = ("anon", "authenticated")


def check() -> Findings:
    """Check the privileges on the schema, tables, sequences and functions."""
    current = permissions_sql.ROLE.row()
    findings = list(_missing_privileges(current.role))
    if findings:
        yield from findings
        return

    text = f"role {current.role} has all privileges that a worker needs"
    if not current.sees_all:
        text += "; it cannot see the age of other roles' transactions (GRANT pg_read_all_stats)"
    yield Finding(Grade.OK, "permissions", text)


def _missing_privileges(role: str) -> Findings:
    relations = permissions_sql.MISSING_PRIVILEGES.rows()  # a row for each visible table and sequence, faulty or not
    for relation in relations:
        yield from _relation_findings(role, relation)
    if not any(relation.name == "pgbus_messages" for relation in relations):
        yield from _why_tables_are_invisible(role)

    for function in permissions_sql.FORBIDDEN_FUNCTIONS.rows(names=list(CALLED_FUNCTIONS)):
        yield _missing_privilege(role, "EXECUTE", function.name, kind="FUNCTION ")
    for view in permissions_sql.FORBIDDEN_VIEWS.rows(names=list(VIEWS)):
        yield _missing_privilege(role, "SELECT", view.name)


def _why_tables_are_invisible(role: str) -> Findings:
    """Report why the role cannot see pgbus_messages: it may not use the table's schema, or the table is not in its path."""
    # PostgreSQL leaves a schema out of the search path if the role lacks USAGE on it.
    closed_schemas = permissions_sql.CLOSED_SCHEMAS.rows()
    for schema in closed_schemas:
        yield _missing_privilege(role, "USAGE", schema.name, kind="SCHEMA ")
    if not closed_schemas:
        yield Finding(
            Grade.FAIL,
            "permissions",
            f"role {role} has no table pgbus_messages in its search_path",
            "Run `manage.py migrate`, or add the schema of the tables to the search_path of the role.",
            where="search_path",
        )


def _missing_privilege(role: str, privileges: str, name: str, kind: str = "") -> Finding:
    """`kind` is the word that GRANT needs before the name, with its space. Tables, sequences and views need none."""
    return Finding(
        Grade.FAIL,
        "permissions",
        f"role {role} lacks {privileges} on {kind.lower()}{name}",
        f"GRANT {privileges} ON {kind}{name} TO {_quoted(role)};",
        where=name,
    )


def _relation_findings(role: str, relation: Any) -> Findings:
    """Report a table or sequence on which the role lacks privileges, cannot see all rows or cannot manage partitions."""
    if relation.lacking:
        yield _missing_privilege(role, ", ".join(relation.lacking), relation.name)
    if relation.hides_rows:
        yield Finding(
            Grade.FAIL,
            "permissions",
            f"row level security may hide rows of {relation.name} from the role {role}",
            f"ALTER TABLE {relation.name} DISABLE ROW LEVEL SECURITY, or ALTER ROLE {_quoted(role)} BYPASSRLS.",
            where=relation.name,
        )
    # Only a stream's table has partitions. `manager` is the role that should own it, so that workers can change them.
    if relation.is_unmanaged:
        yield Finding(
            Grade.WARN,
            "permissions",
            f"role {role} cannot manage {relation.name}, so workers cannot create or drop its partitions",
            f"ALTER TABLE {relation.name} OWNER TO {relation.manager}, and its partitions too; "
            f"GRANT CREATE ON SCHEMA {relation.schema} TO {relation.manager};",
            where=relation.name,
        )


def _quoted(role: str) -> str:
    return '"{}"'.format(role.replace('"', '""'))


def exposure() -> Findings:
    """Warn if Supabase's default grants let visitors read the arguments of jobs, or enqueue any task."""
    tables = permissions_sql.EXPOSED_TABLES.rows(roles=list(VISITOR_ROLES))
    if not tables:
        yield Finding(Grade.OK, "exposure", f"no pgbus table is open to the role {' or '.join(VISITOR_ROLES)}")
        return

    roles = ", ".join(sorted({role for table in tables for role in table.roles}))
    table_names = ", ".join(table.name for table in tables)
    # Migrations and streams create more tables, which would get the default grants again.
    revoke_defaults = " ".join(
        f"ALTER DEFAULT PRIVILEGES FOR ROLE {owner} IN SCHEMA {schema} REVOKE ALL ON TABLES FROM {roles};"
        for owner, schema in sorted({(table.owner, table.schema) for table in tables})
    )
    yield Finding(
        Grade.WARN,
        "exposure",
        f"{len(tables)} pgbus table(s) are open to {roles}, so anyone who can use Supabase's Data API may be able to "
        "read jobs and enqueue any task",
        f"{revoke_defaults} REVOKE ALL ON {table_names} FROM PUBLIC, {roles};",
        where=tables[0].schema,
    )
