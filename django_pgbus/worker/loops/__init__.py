"""The background threads of a worker process. `fetch.py` claims jobs and `completer.py` stores their outcomes."""
