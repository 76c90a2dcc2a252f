"""Async workflows that use real network clients."""

from __future__ import annotations

import asyncio

import aiohttp
import anyio
import httpx
import nats

from django_pgbus import task, workflows

clients = []  # They outlive the runs that opened them, as shared clients do.


async def with_httpx(url):
    async with httpx.AsyncClient(trust_env=False, timeout=None) as client:
        return (await client.get(url)).text


async def with_aiohttp(url):
    async with aiohttp.ClientSession() as session, session.get(url) as response:
        return await response.text()


async def connect(url):
    clients.append(client := await nats.connect(url))
    await client.publish("orders", b"placed")
    await client.flush()


@task(max_attempts=1)
async def request_beside_a_wait(library, url):
    async def ask():
        quote = await {"httpx": with_httpx, "aiohttp": with_aiohttp}[library](url)
        await workflows.astep("ask", lambda: workflows.send(library, quote), atomic=True)

    return (await asyncio.gather(workflows.areceive("answer", key=library), ask()))[0]


@task(max_attempts=1)
async def connect_in_a_step(url):
    await workflows.astep("connect", lambda: connect(url))
    async with anyio.create_task_group() as group:
        group.start_soon(lambda: workflows.areceive("go", key="in a step"))


# The timeout shortens the wait for the client's tasks. On a busy machine, an attempt may really time out.
@task(max_attempts=20, timeout=2, backoff=lambda exception, result: 0)
async def connect_outside_steps(url):
    await connect(url)
    await workflows.areceive("go", key="outside steps")
