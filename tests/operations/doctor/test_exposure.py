"""The doctor warns about Supabase's default grants, and its remedy removes them."""

import pytest

from django_pgbus.operations.doctor import permissions
from django_pgbus.runtime.plugins.findings import Grade
from tests.support.privileges import skip_unless_superuser
from tests.support.sessions import execute

pytestmark = pytest.mark.django_db  # The rollback also removes the roles.


def grades():
    return [found.grade for found in permissions.exposure()]


@pytest.mark.parametrize("grantees", ["anon, authenticated", "authenticated", "PUBLIC"])
def test_the_remedy_closes_the_tables_that_are_open_to_visitors(grantees):
    skip_unless_superuser(to="create a role")
    execute("CREATE ROLE anon; CREATE ROLE authenticated; CREATE TABLE shop_public ()")
    assert grades() == [Grade.OK]
    execute(f"GRANT ALL ON ALL TABLES IN SCHEMA public TO {grantees}")
    execute("ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO authenticated")
    (found,) = permissions.exposure()
    assert found.grade is Grade.WARN

    execute(found.remedy)
    execute("CREATE TABLE pgbus_created_later ()")
    assert grades() == [Grade.OK]
    assert execute("SELECT has_table_privilege('authenticated', 'shop_public', 'SELECT')") == [(True,)]
