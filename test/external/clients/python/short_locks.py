"""Usage: short_locks.py ADDRESSES TLS_FILE. Runs empty jobs in turn, and prints the CPU time and the connections of one."""

import json
import sys
import time

from raftlease import Client

RUNS = 200

leases = Client(sys.argv[1].split(","), tls_file=sys.argv[2], timeout_ms=60_000)
leases.run("warm-up", lambda *_: None)
connections = []
sys.addaudithook(lambda event, _: event == "socket.connect" and connections.append(event))
before = time.process_time()
for i in range(RUNS):
    leases.run(f"lock/{i}", lambda *_: None)
print(json.dumps({"cpu": (time.process_time() - before) * 1000 / RUNS, "connections": len(connections) / RUNS}))
