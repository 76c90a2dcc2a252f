from upgrade_app.calls import fail_before_upgrade, hang_before_upgrade, record

from django_pgbus import Unique, limits_concurrency, task


def customer(name):
    """Return the customer in a name such as "sync ann 1"."""
    return name.split()[1]


@limits_concurrency(to=1, key="vendor", share_by=customer)
@task
def sync(name):
    record(name)


@limits_concurrency(to=2, key="exports", share_by=customer, each=1)
@task
def export(name):
    record(name)


@limits_concurrency(to=1, key="scanner")
@task(backoff=300)
def scan(name):
    record(name)
    if name == "released retry":
        fail_before_upgrade()


@limits_concurrency(to=1, key="till", per_tenant=True)
@task
def close_till(name):
    record(name)


@task(unique=Unique(key="preview", strategy="while_executing", on_conflict="keep_last"))
def preview(name):
    record(name)
    hang_before_upgrade()
