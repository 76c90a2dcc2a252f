"""A worker does not start if row-level security hides all jobs from it."""

from __future__ import annotations

import secrets

import pytest
from django.db import connection

from django_pgbus.storage.postgres.sql import MISSING_PRIVILEGES
from tests.support.privileges import skip_unless_superuser


@pytest.mark.django_db
@pytest.mark.parametrize(
    ("policy", "missing"),
    [
        ("FOR INSERT WITH CHECK (true)", {"SELECT", "UPDATE", "DELETE"}),
        ("TO pg_monitor USING (true)", {"SELECT", "INSERT", "UPDATE", "DELETE"}),
        ("TO {role} USING (true)", set()),
        ("USING (true)", set()),
    ],
)
def test_a_command_without_a_policy_counts_as_a_missing_privilege(policy, missing):
    skip_unless_superuser(to="create a role")
    role = f"worker_{secrets.token_hex(4)}"
    with connection.cursor() as cursor:
        cursor.execute(f"CREATE ROLE {role}")
        cursor.execute(f"GRANT ALL ON pgbus_messages, pgbus_workers TO {role}")
        cursor.execute("ALTER TABLE pgbus_messages ENABLE ROW LEVEL SECURITY")
        cursor.execute(f"CREATE POLICY jobs ON pgbus_messages {policy.format(role=role)}")
        assert MISSING_PRIVILEGES.rows() == []  # The owner is exempt.
        cursor.execute(f"SET LOCAL ROLE {role}")
    assert {name for row in MISSING_PRIVILEGES.rows() for name in row.privileges.split(", ")} == missing
