"""Charge customers, call the payment gateway and record confirmed payments."""

from __future__ import annotations

import http.client
import json
import logging
from decimal import Decimal
from urllib.parse import urlsplit

from django.conf import settings
from django.db.models import F

from shop.models import Customer, Order, Payment

logger = logging.getLogger(__name__)


class GatewayError(Exception):
    """The gateway did not confirm the request. It may still have acted, so retry with the same order number."""


def charge(order: Order) -> Decimal:
    """Add the order to its customer's account and return the total charged so far."""
    customer = Customer.objects.filter(pk=order.customer_id)
    customer.update(charged=F("charged") + order.amount)
    return customer.get().charged


def request_charge(order: Order) -> str:
    """Request the charge and return the gateway's reference, or raise GatewayError. It is safe to retry."""
    return _request("/charges", {"order": order.order_id, "cents": int(order.amount * 100)}, "reference")


def request_refund(order: Order) -> Decimal:
    """Refund whatever was charged for the order and return the amount, or raise GatewayError. It is safe to retry."""
    return Decimal(_request("/refunds", {"order": order.order_id}, "cents")) / 100


def _request(path: str, body: dict[str, int], field: str) -> str:
    """Post to the gateway and return one field of its answer."""
    address = urlsplit(settings.SHOP_GATEWAY_URL)
    connection = http.client.HTTPConnection(address.netloc, timeout=10)
    try:
        logger.info("Posting %s to the gateway at %s.", body, path)
        connection.request("POST", path, json.dumps(body), {"Content-Type": "application/json"})
        response = connection.getresponse()
        logger.info("The gateway answered %s %s.", response.status, response.reason)
        answer = json.loads(response.read())
        if response.status == http.HTTPStatus.OK:
            return str(answer[field])
    except (OSError, http.client.HTTPException, ValueError, KeyError) as error:
        raise GatewayError(f"The gateway did not answer: {error!r}") from error
    finally:
        connection.close()
    raise GatewayError(f"The gateway answered {response.status}: {answer.get('error', '')}")


def record(order: Order, reference: str) -> bool:
    """Save the payment. Return False if it was already saved."""
    return Payment.objects.get_or_create(order=order, defaults={"amount": order.amount, "reference": reference})[1]
