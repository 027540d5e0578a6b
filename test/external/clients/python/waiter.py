"""Usage: waiter.py NAME TTL_MS ADDRESSES [TLS_FILE]. Waits for the lease, releases it and exits.

The variable WAIT_MS limits the wait. The exit code is then 75 if the lease is held, and 69 after another error.
"""

import os
import sys

from raftlease import Client, LeaseError

name, ttl_ms, addresses, *tls_file = sys.argv[1:]
wait_ms = int(os.environ["WAIT_MS"]) if "WAIT_MS" in os.environ else None
try:
    Client(addresses.split(","), tls_file=tls_file[0] if tls_file else None).run(name, lambda *_: None, ttl_ms=int(ttl_ms), wait_ms=wait_ms)
except LeaseError as error:
    if wait_ms is None:
        raise
    print(error, file=sys.stderr)
    sys.exit(75 if error.code == "held" else 69)
