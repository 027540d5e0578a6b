"""What run does when a member or the job misbehaves. Time passes by a step of the wall clock, as in a suspend."""

import http.server
import json
import pathlib
import sys
import threading
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / "clients" / "python"))
from raftlease import Client, NotDoneError, PerhapsDoneError, RefusedError  # noqa: E402

TTL, PATIENCE = 3_600_000, 30


def passes(ms):
    before = time.time
    time.time = lambda: before() + ms / 1000


def member(hook=lambda verb, request: None, late=0):
    """Starts a member that grants everything, late by so many ms. Where hook returns a status and a body, a stranger answers."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            verb = self.path.split("/")[-1]
            other = hook(verb, request)
            status, body = other or (200, {"token": 1, "ttl": request.get("ttl")})
            self.send_response_only(status)
            if not other:
                self.send_header("Raftlease-Cluster", "c")
            self.end_headers()
            if verb == "Acquire" and late:
                passes(late)
            self.wfile.write(json.dumps(body).encode())

    server = http.server.HTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"127.0.0.1:{server.server_port}"


class Run(unittest.TestCase):
    client = Client([member()])

    def test_a_job_sees_the_loss_before_any_other_thread_runs(self):  # G4
        for ended in (lambda signal: signal.is_set(), lambda signal: signal.wait(0)):
            seen = []
            with self.assertRaises(RefusedError):
                self.client.run("x", lambda signal, _: passes(TTL) or seen.append(ended(signal)), ttl_ms=TTL)
            self.assertEqual(seen, [True])

    def test_a_margin_ends_the_job_earlier(self):  # G4
        with self.assertRaises(RefusedError):
            self.client.run("x", lambda *_: passes(TTL * 0.8), ttl_ms=TTL, margin_ms=TTL // 4)
        with self.assertRaises(ValueError):
            self.client.run("x", lambda *_: None, margin_ms=-1)

    def test_what_the_job_leaves_running_is_told_before_the_release(self):  # G4
        signals, told = [], []
        address = member(lambda *_: told.extend(signal.is_set() for signal in signals))
        Client([address]).run("x", lambda signal, _: signals.append(signal), ttl_ms=TTL)
        self.assertEqual(told, [True])

    def test_a_job_that_would_run_after_the_release_is_refused(self):  # G4
        async def coroutine(*_):
            pass

        def generator(*_):
            yield

        for job in (coroutine, generator):
            with self.assertRaises(TypeError):
                self.client.run("x", job, ttl_ms=TTL)

    def test_the_answer_of_a_stranger_is_neither_a_renewal_nor_a_refusal(self):  # G4
        for answer in ((200, {}), (404, {}), (429, {"error": "slow down"}), (502, {"error": {"code": 502}})):
            with self.subTest(answer):
                renewed = threading.Event()
                client = Client([member(lambda verb, _: verb == "Renew" and answer), member(lambda *_: renewed.set())])
                client.acquire("x", "me", TTL)
                self.assertTrue(client.renew("x", "me", 1, TTL) and renewed.is_set())

    def test_a_stranger_is_not_believed_in_the_first_call(self):  # G4
        client = Client([member(lambda *_: (200, {})), member(lambda *_: (409, {"error": {"code": "lost"}}))])
        self.assertFalse(client.renew("x", "me", 1, TTL))

    def test_a_job_does_not_begin_after_stop(self):
        stop = threading.Event()
        with self.assertRaises(NotDoneError):
            Client([member(lambda *_: stop.set())]).run("x", lambda *_: self.fail("the job began"), ttl_ms=TTL, stop=stop)

    def test_a_grant_that_comes_late_is_renewed_at_once(self):
        renewed = threading.Event()
        address = member(lambda verb, _: verb == "Renew" and renewed.set(), late=TTL * 0.8)
        self.assertTrue(Client([address]).run("x", lambda *_: renewed.wait(PATIENCE), ttl_ms=TTL))

    def test_without_wait_a_grant_that_comes_too_late_is_an_error(self):
        calls = []
        with self.assertRaises(PerhapsDoneError):
            Client([member(lambda verb, _: calls.append(verb), late=TTL)]).run("x", lambda *_: None, ttl_ms=TTL, wait=False)
        self.assertEqual(calls, ["Acquire"])

    def test_only_a_member_that_has_answered_is_given_a_whole_ttl(self):
        waits = []

        def hook(_, request):
            waits.append(request.get("wait"))
            return len(waits) == 1 and (409, {"error": {"code": "held"}})

        Client([member(hook)]).run("x", lambda *_: None, ttl_ms=TTL)
        self.assertEqual(waits[:2], [False, True])

    def test_a_loss_does_not_swallow_an_exit(self):
        with self.assertRaises(SystemExit):
            self.client.run("x", lambda *_: passes(TTL) or sys.exit(), ttl_ms=TTL)

    def test_a_mistake_in_an_address_is_an_error(self):
        for address in ("http://a:7400", "a:7400,b:7400", "a:74000", "a"):
            with self.assertRaises(ValueError):
                Client([address])


unittest.main(warnings="ignore")
