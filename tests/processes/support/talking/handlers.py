"""A handler that logs."""

import logging
import threading
from concurrent.futures import ThreadPoolExecutor

from django_pgbus import subscribe

logger = logging.getLogger("shop.quiet")


@subscribe("talk", max_attempts=1, sensitive=["token"])
def on_talk(event):
    logger.warning(event.payload["token"])
    thread = threading.Thread(target=logger.warning, args=("thread",))
    thread.start()
    thread.join()
    with ThreadPoolExecutor(1) as pool:
        pool.submit(logger.warning, "pool")
    raise ValueError
