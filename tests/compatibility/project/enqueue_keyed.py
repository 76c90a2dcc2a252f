"""Enqueue the jobs in the JSON argument, each as [task, queue, *arguments], and print their ids as JSON."""

import json
import sys

import django

if __name__ == "__main__":
    django.setup()
    from upgrade_app import constrained, failing, keyed, yielding

    tasks = vars(constrained) | vars(keyed) | vars(failing) | vars(yielding)
    jobs = json.loads(sys.argv[1])
    results = [tasks[name].using(queue_name=queue).enqueue(*args) for name, queue, *args in jobs]
    print(json.dumps([int(result.id) for result in results]))
