"""
The actions of an operator, each defined once for the admin and the command line.

An action adds a permission, a confirmation and a message to a change that another folder makes. `keys/` has those of
Release and Discard.

An action declares its verb, its permissions, its confirmation and its result. `admin/common/objects.py` renders an action
on one object as a page, and `management/cli/base.py` runs it in a terminal. Nothing here imports `django.contrib.admin`.
"""
