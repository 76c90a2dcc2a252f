import logging
import multiprocessing
import os
import queue
import socket
import threading
from logging.handlers import QueueHandler, QueueListener, SysLogHandler

from django.conf import settings

from django_pgbus import task

IMPORTED_BY = os.getpid()
ON_IMPORT = getattr(settings, "ON_IMPORT", ())
logger = logging.getLogger("forked")
clients = {}


def log_through(name, records):
    logger.addHandler(QueueHandler(records))
    listener = QueueListener(records, logging.FileHandler(f"{name}.records"))
    listener.start()
    return listener


def start_thread(name):
    threading.Thread(target=threading.Event().wait, name=name, daemon=True).start()


def connect(name):
    clients[name] = socket.create_connection(("127.0.0.1", settings.SERVER_PORT))


def reconnect():
    clients["hooked"].close()
    connect("hooked")


def is_open(client):
    try:
        return client.recv(1, socket.MSG_DONTWAIT) != b""
    except BlockingIOError:
        return True


if "listeners" in ON_IMPORT:
    log_through("plain", queue.Queue())
    log_through("simple", queue.SimpleQueue())
    log_through("shared", multiprocessing.get_context("fork").Queue())
    hooked = log_through("hooked", queue.Queue())
    os.register_at_fork(before=hooked.stop, after_in_parent=hooked.start, after_in_child=hooked.start)
if "threads" in ON_IMPORT:
    start_thread("lost-flusher")
    start_thread("restarted-flusher")
    os.register_at_fork(after_in_child=lambda: start_thread("restarted-flusher"))
if "connections" in ON_IMPORT:
    for client_name in ("tcp", "from C", "hooked"):
        connect(client_name)
    clients["from C"].set_inheritable(True)
    os.register_at_fork(after_in_child=reconnect)
    clients["unix"] = socket.socket(socket.AF_UNIX)
    clients["unix"].connect("server.sock")
    clients["pair"], other_end = socket.socketpair()
    logger.addHandler(SysLogHandler(("127.0.0.1", settings.SERVER_PORT), socktype=socket.SOCK_STREAM))
if "start method" in ON_IMPORT:
    multiprocessing.set_start_method("spawn")


@task
def in_thread(text):
    logger.warning(text)
    return {
        "pid": os.getpid(),
        "imported_by": IMPORTED_BY,
        "closed": sorted(name for name, client in clients.items() if not is_open(client)),
        "threads": [thread.name for thread in threading.enumerate()],
    }


@task(pool="process")
def in_child(text):
    return in_thread.call(text)
