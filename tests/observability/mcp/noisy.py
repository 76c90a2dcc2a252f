"""A module that writes to stdout when it is imported, both directly and from a subprocess."""

import os
import subprocess
import sys

from django_pgbus import task

print("noise of Python")
sys.stdout.flush()
os.write(1, b"noise of C\n")
subprocess.run([sys.executable, "-c", "print('noise of a child')"], check=True)


@task
def loud(word: str) -> None:
    print(word)
