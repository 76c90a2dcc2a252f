"""
Code for `manage.py demo`, which runs the whole shop and then checks the results.

A real project needs none of this. It only runs `runworker` and a web server.
"""
