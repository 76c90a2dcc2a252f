"""
A small record shop that demonstrates django-pgbus.

The shop imports a CSV file of orders with one job per row. It validates and saves each order, charges it through an
unreliable payment gateway, and emails a receipt. Invalid rows become dead letters. Event handlers update the stock, the
sales figures and an audit log, and send welcome emails.

No order is lost or saved twice, even if a worker is killed. `demo/closing.py` checks this after the demo.
"""
