"""Usage: many.py COUNT TTL_MS ADDRESSES TLS_FILE. Competes for COUNT leases, and answers each line of its input with its state."""

import json
import sys
import threading
import time

from raftlease import Client, Grant, RefusedError, Signal

count, ttl_ms, addresses, tls_file = sys.argv[1:]
leases = Client(addresses.split(","), tls_file=tls_file)
held: set[str] = set()
lost: list[str] = []


def job(signal: Signal, grant: Grant) -> None:
    held.add(grant.name)
    signal.wait()
    held.remove(grant.name)


def keep(name: str) -> None:
    while True:
        try:
            leases.run(name, job, ttl_ms=int(ttl_ms), margin_ms=1_000)
        except RefusedError:
            lost.append(name)


def start_all() -> None:
    for i in range(int(count)):
        threading.Thread(target=keep, args=[f"many/{i}"], daemon=True).start()


before = time.process_time()
threading.Thread(target=start_all, daemon=True).start()  # an overloaded process still reports its state
for _ in sys.stdin:
    print(json.dumps({"held": len(held), "lost": len(lost), "cpu": time.process_time() - before}), flush=True)
