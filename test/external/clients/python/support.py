"""What the tests share. The Go test starts a cluster and passes its addresses in the environment."""

import http.server
import json
import os
import threading
import time
import urllib.error
import urllib.request
import uuid

PATIENCE = 60
ADDRESSES = os.environ["RAFTLEASE_ADDR"].split(",")


def new_name():
    return f"python/{uuid.uuid4().hex[:8]}"


def call(verb, **request):
    """Calls the cluster without the client, and returns the body of the response, also of an error."""
    url = f"http://{ADDRESSES[0]}/raftlease.v1.LeaseService/{verb}"
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, json.dumps(request).encode(), PATIENCE) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        with error:
            return json.load(error)


def holder(name):
    return call("Get", name=name).get("owner")


def outcomes(name):
    """Returns those of the lease's grants, oldest first."""
    holdings = call("History", name=name, within=3_600_000)["holdings"]
    return [holding.get("outcome", "") for holding in sorted(holdings, key=lambda holding: holding["token"])]


def wait_for(condition):
    end = time.monotonic() + PATIENCE
    while not (result := condition()):
        if time.monotonic() > end:
            raise TimeoutError(f"the condition at line {condition.__code__.co_firstlineno} stayed false")
        time.sleep(0.02)
    return result


class FakeMember(http.server.ThreadingHTTPServer):
    """Grants everything, after it has called hook with the verb and the request. It has no data."""

    def __init__(self, ip="127.0.0.1", port=0, hook=lambda verb, request: None):
        super().__init__((ip, port), _Handler)
        self.hook, self.calls = hook, []
        self.address = f"{ip}:{self.server_port}"
        threading.Thread(target=self.serve_forever, args=[0.01], daemon=True).start()

    def stop(self):
        self.shutdown()
        self.server_close()

    def handle_error(self, *_):
        pass  # clients hang up on a member that hangs


class _Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        verb = self.path.split("/")[-1]
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.calls.append((verb, self.headers["Host"]))
        status, body = self.server.hook(verb, request) or (200, {"token": 1, "ttl": request.get("ttl")})
        self.send_response_only(status)
        self.send_header("Raftlease-Cluster", "c")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())
