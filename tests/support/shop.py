"""Sample data for the example shop."""

from __future__ import annotations

from shop.models import Order

from tests.support.factories import CustomerFactory, OrderFactory


def create_orders(count):
    customer = CustomerFactory(customer_id=7)
    Order.objects.bulk_create(OrderFactory.build(order_id=number, customer=customer) for number in range(1, count + 1))


HEADER = "order_id,customer_id,placed_on,quantity,amount\n"
