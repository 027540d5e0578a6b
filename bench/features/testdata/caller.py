"""Usage: caller.py CALL COUNT ADDRESS TLS_FILE. Makes COUNT calls at once for each line of its input, and then prints a line."""

import sys
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime

from raftlease import Client

call, count, address, tls_file = sys.argv[1:]
leases = Client([address], tls_file=tls_file)
names = [f"key/{i}" for i in range(int(count))]
grants = {name: leases.acquire(name, "owner", 3_600_000) for name in names if call == "renew"}
calls = {
    "renew": lambda name: leases.renew(name, "owner", grants[name].token, 3_600_000),
    "run": lambda name: leases.run(name, lambda _signal, _grant: True),
    "once": lambda name: leases.once(name, datetime.fromtimestamp(slot, UTC), lambda _signal, _grant: None),
}
slot = 1_000_000_000
with ThreadPoolExecutor(len(names)) as pool:
    for _ in sys.stdin:
        slot += 1
        if not all(list(pool.map(calls[call], names))):
            sys.exit(f"{call} had no effect")
        print(flush=True)
