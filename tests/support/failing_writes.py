"""Make the writes to a table fail for a while, as in a busy database."""

from contextlib import contextmanager

from tests.support.sessions import execute

TIMEOUT = "57014"
FAILURES = 6


@contextmanager
def failing(write, code=TIMEOUT, condition=f"nextval('tries') <= {FAILURES}", timing=""):
    execute(
        f"""
        CREATE SEQUENCE tries;
        CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            IF {condition} THEN RAISE SQLSTATE '{code}'; END IF;
            RETURN NULL;
        END $$;
        CREATE CONSTRAINT TRIGGER fail AFTER {write} {timing} FOR EACH ROW EXECUTE FUNCTION fail();
        """
    )
    try:
        yield
    finally:
        execute("DROP FUNCTION fail CASCADE; DROP SEQUENCE tries")


def recover():
    execute("CREATE OR REPLACE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'")
