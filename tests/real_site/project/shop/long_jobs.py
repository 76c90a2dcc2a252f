"""Jobs that are running when `test_stops.py` stops the worker. Each leaves a file in its folder when it begins."""

import asyncio
import subprocess
import time
from pathlib import Path

import django_pgbus as pgbus
from django_pgbus import task, workflows
from tests.real_site.project.shop.tasks import record


def run_until(name, file):
    Path(f"began {name}").touch()
    while not Path(file).exists():
        time.sleep(0.1)


def run_program(name):
    subprocess.run(["/bin/sh", "-c", f"touch 'began {name}'; exec sleep 600"], check=True)


@task(max_attempts=1)
def finishing():
    run_until("finishing", "signalled")


@pgbus.limits_concurrency(to=1, key=lambda: "export")
@task(max_attempts=1, transactional=True)
def export():
    record("stops", "rolled back")
    run_until("export", "never")


@task(max_attempts=1)
def program():
    run_program("program")


@task(max_attempts=1)
def workflow():
    workflows.step("convert", lambda: run_program("workflow"), max_attempts=1)


@task(max_attempts=1)
async def coroutine():
    process = await asyncio.create_subprocess_exec("/bin/sh", "-c", "touch 'began coroutine'; exec sleep 600")
    raise ValueError(await process.wait())


def enqueue():
    for each in (finishing, export, program, workflow, coroutine):
        each.enqueue()
