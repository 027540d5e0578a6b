"""An application for gunicorn and uvicorn. Its jobs append their process, lease and token to the file $WORK."""

import os

if os.environ.get("PATCH"):
    from gevent import monkey

    monkey.patch_all()

import asyncio
import logging
import threading
import time
from datetime import UTC, datetime

from raftlease import Client
from raftlease.aio import AsyncClient

ADDRESSES, NAME = os.environ["RAFTLEASE_ADDR"].split(","), os.environ["NAME"]


def record(grant, *details):
    with open(os.environ["WORK"], "a") as work:
        print(os.getpid(), grant.name, grant.token, *details, file=work)


def job(signal, grant):
    while not signal.is_set():
        time.sleep(0.05)
        record(grant)


def keep_running(leases):
    while True:
        try:
            leases.run(NAME, job, ttl_ms=3_000)
        except Exception:
            logging.exception("job")
            time.sleep(0.1)


def start_loop(wait_until):
    threading.Thread(target=keep_running, args=[Client(ADDRESSES)], daemon=True).start()
    while not os.path.exists(wait_until):
        time.sleep(0.02)
    return wsgi


def start_scheduler():
    from apscheduler.schedulers.background import BackgroundScheduler

    leases = Client(ADDRESSES)

    def tick():
        slot = datetime.now(UTC).replace(microsecond=0)
        leases.once(NAME, slot, lambda _, grant: record(grant, slot.isoformat()))

    scheduler = BackgroundScheduler(timezone="UTC")
    scheduler.add_job(tick, "cron", second="*")
    scheduler.start()
    return wsgi


def wsgi(_, respond):
    respond("200 OK", [])
    return [str(os.getpid()).encode()]


async def async_job(grant):
    record(grant)
    await asyncio.Event().wait()


async def asgi(scope, receive, send):
    if scope["type"] == "http":
        await asyncio.get_running_loop().getaddrinfo("127.0.0.1", 80)
        await send({"type": "http.response.start", "status": 200, "headers": []})
        await send({"type": "http.response.body", "body": str(os.getpid()).encode()})
        return
    await receive()
    leases = AsyncClient(ADDRESSES)
    # More than the default executor has threads on any machine.
    tasks = [asyncio.create_task(leases.run(f"{NAME}/{i}", async_job, ttl_ms=600_000)) for i in range(33)]
    await send({"type": "lifespan.startup.complete"})
    await receive()
    for task in tasks:
        task.cancel()
    await asyncio.wait(tasks)
    await send({"type": "lifespan.shutdown.complete"})
