from upgrade_app.calls import fail_before_upgrade, record

from django_pgbus import Debounce, limits_concurrency, task


@limits_concurrency(to=1, key="journal", ordered=True)
@task(max_attempts=1)
def post(name):
    record(name)
    if name == "posting 1":
        fail_before_upgrade()


@task(debounce=Debounce(key="draft", wait=60))
def save_draft(name):
    record(name)
    return name
