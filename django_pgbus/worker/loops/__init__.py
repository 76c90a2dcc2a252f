"""The background threads of a worker process. `consumer.py` claims jobs and `completer.py` stores their outcomes."""
