"""Runs the code in $RECIPE, which comes from the README, and supplies the names that the README leaves to the application."""

import ast
import asyncio
import inspect
import logging
import os
import signal
import sys
import time
from datetime import UTC, datetime

from apscheduler.schedulers.background import BackgroundScheduler


def work(number):
    """Prints the token or slot that it works for. It is slow for as long as the file $SLOW exists."""
    slow = os.path.exists(os.environ["SLOW"])
    os.write(1, f"{'slow' if slow else 'work'} {number}\n".encode())
    time.sleep(0.05)
    while slow and os.path.exists(os.environ["SLOW"]):
        time.sleep(0.05)


code = compile(os.environ["RECIPE"], "README.md", "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
names = {
    "BackgroundScheduler": BackgroundScheduler,
    "UTC": UTC,
    "addresses": [os.environ["PROXY"]],
    "datetime": datetime,
    "fetch_orders": lambda: asyncio.sleep(0),
    "logging": logging,
    "poll": work,
    "save": lambda _, token: work(token),
    "send_report": lambda slot: work(int(slot.timestamp())),
    "time": time,
}


async def keep_running():
    while True:
        try:
            await eval(code, names)
        except Exception:
            logging.exception("recipe")


async def main():
    """Returns at SIGTERM, after which asyncio.run cancels every task."""
    terminated = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, terminated.set)
    names["task"] = asyncio.create_task(keep_running())
    await terminated.wait()


if code.co_flags & inspect.CO_COROUTINE:
    asyncio.run(main())
else:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    exec(code, names)
    while True:
        time.sleep(0.1)
