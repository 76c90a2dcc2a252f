"""What a project could write with nats-py alone: a publisher, and a consumer that inserts a row for each message."""

from __future__ import annotations

import asyncio
import os

import nats
import psycopg

BATCH_SIZE = 500
SERVERS = os.environ["BENCH_NATS"].split(",")
INSERT = """
    INSERT INTO bare_messages (id, body)
    SELECT id, body::json FROM unnest(%b::text[], %b::text[]) AS batch (id, body)
    ON CONFLICT DO NOTHING
"""


async def publish(database: psycopg.Connection) -> None:
    """Send the relay's own messages from memory, and wait for each batch to be stored."""
    messages = database.execute("SELECT id, subject, body FROM bare_outbox ORDER BY number").fetchall()
    jetstream = (await nats.connect(SERVERS)).jetstream()
    await jetstream.add_stream(name="pgbus", subjects=["pgbus.>"], num_replicas=len(SERVERS), max_age=7 * 86400)
    for start in range(0, len(messages), BATCH_SIZE):
        answers = [
            await jetstream.publish_async(subject, body, headers={"Nats-Msg-Id": id})
            for id, subject, body in messages[start : start + BATCH_SIZE]
        ]
        await asyncio.gather(*answers)
    await asyncio.Event().wait()


async def consume(database: psycopg.Connection) -> None:
    """Insert each batch with one statement, and acknowledge it after the commit."""
    jetstream = (await nats.connect(SERVERS)).jetstream()
    subscription = await jetstream.pull_subscribe("pgbus.bench.>", durable="bare", stream="pgbus")
    while True:
        messages = await subscription.fetch(BATCH_SIZE, timeout=60)
        ids = [message.headers["Nats-Msg-Id"] for message in messages]
        database.execute(INSERT, [ids, [message.data.decode() for message in messages]])
        for message in messages:
            await message.ack()


def work(role: str) -> None:
    with psycopg.connect(os.environ["BENCH_DSN"], autocommit=True) as database:
        asyncio.run({"publish": publish, "consume": consume}[role](database))
