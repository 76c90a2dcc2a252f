"""The checks of `pgbus_doctor`. `checklist.py` lists and runs them."""
