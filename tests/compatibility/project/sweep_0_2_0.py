"""Run every sweep of 0.2.0's dispatcher now, instead of waiting minutes for their turns."""

import django

if __name__ == "__main__":
    django.setup()
    from django_pgbus.worker.loops.sweeps import SWEEPS

    for sweep in SWEEPS:
        sweep.function()
    print("null")
