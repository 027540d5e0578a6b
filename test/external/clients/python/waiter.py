"""Usage: waiter.py NAME TTL_MS ADDRESSES [TLS_FILE]. Waits for the lease, releases it and exits."""

import sys

from raftlease import Client

name, ttl_ms, addresses, *tls_file = sys.argv[1:]
Client(addresses.split(","), tls_file=tls_file[0] if tls_file else None).run(name, lambda *_: None, ttl_ms=int(ttl_ms))
