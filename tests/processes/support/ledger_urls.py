"""A URLconf that declares a consumer group."""

from django_pgbus import consume

urlpatterns = []


@consume("viewed", group="balances")
def add(entry): ...
