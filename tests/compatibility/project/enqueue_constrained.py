"""Enqueue one job of each constrained task in each of the queues given as arguments, and print their ids as JSON."""

import json
import sys

import django


def main(queues):
    from upgrade_app.constrained import key, rate, slot

    print(
        json.dumps([int(task.using(queue_name=queue).enqueue().id) for queue in queues for task in (slot, key, rate)])
    )


if __name__ == "__main__":
    django.setup()
    main(sys.argv[1:])
