"""Usage: defaults.py METHOD ADDRESS NAME TTL_MS. Calls a method with no option but the TTL, or without that too if it is 0.

A job prints what it has got. renew takes the owner and the token as further arguments.
"""

import asyncio
import json
import sys
import time
from datetime import UTC, datetime

from raftlease import Client, Grant
from raftlease.aio import AsyncClient

method, address, name, ttl_ms, *rest = sys.argv[1:]
options = {"ttl_ms": int(ttl_ms)} if int(ttl_ms) else {}
leases, aio, slot = Client([address]), AsyncClient([address]), datetime(2020, 1, 1, tzinfo=UTC)
began = time.monotonic()


def report(grant: Grant) -> None:
    print(json.dumps({"ttl": grant.ttl_ms, "remaining": grant.remaining(), "elapsed": (time.monotonic() - began) * 1000}))


async def report_async(grant: Grant) -> None:
    report(grant)


match method:
    case "run":
        leases.run(name, lambda _, grant: report(grant), **options)
    case "once":
        leases.once(name, slot, lambda _, grant: report(grant), **options)
    case "lock":
        with leases.lock(name, **options) as grant:
            report(grant)
    case "aio.run":
        asyncio.run(aio.run(name, report_async, **options))
    case "aio.once":
        asyncio.run(aio.once(name, slot, report_async, **options))
    case "renew":
        leases.renew(name, rest[0], int(rest[1]), int(ttl_ms))
    case _:
        sys.exit(f"unknown method {method}")
