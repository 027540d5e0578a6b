"""Runs the code in $RECIPE, which comes from the README, as a program or as an application of gunicorn.

It supplies only the names that the README leaves to the application: no import, signal handler or loop.
"""

import asyncio
import os
import time
from collections.abc import Callable
from typing import Any


def step(number: int) -> None:
    """Prints the token or slot that it works for. It is slow for as long as the file $SLOW exists."""
    slow = os.path.exists(os.environ["SLOW"])
    os.write(1, f"{'slow' if slow else 'work'} {number}\n".encode())
    time.sleep(0.05)
    while slow and os.path.exists(os.environ["SLOW"]):
        time.sleep(0.05)
    os.write(1, b"step finished\n")


def application(environ: dict[str, Any], respond: Callable[..., object]) -> list[bytes]:
    """Responds with the body of the request, so the client decides how long that takes."""
    os.write(1, b"request began\n")
    body = environ["wsgi.input"].read()
    respond("200 OK", [])
    return [body]


names = {
    "__name__": __name__,
    "addresses": [os.environ["PROXY"]],
    "fetch_orders": lambda: asyncio.sleep(0),
    "poll": step,
    "save": lambda _, token: step(token),
    "send_report": lambda slot: step(int(slot.timestamp())),
}
exec(compile(os.environ["RECIPE"], "README.md", "exec"), names)
globals().update(names)  # for gunicorn's hooks
