"""service.py under the real gunicorn and uvicorn."""

import contextlib
import http.client
import os
import pathlib
import signal
import socket
import subprocess
import sys
import tempfile
import unittest

from raftlease import Client
from support import ADDRESSES, PATIENCE, call, new_name, wait_for


class Servers(unittest.TestCase):
    def setUp(self):
        self.name = new_name()
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.work, self.loaded = self.directory / "work", self.directory / "loaded"
        self.work.touch()
        self.listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))

    def serve(self, *args, patch=""):
        environment = {**os.environ, "NAME": self.name, "WORK": str(self.work), "PATCH": patch}
        server = subprocess.Popen([sys.executable, "-m", *args], env=environment, pass_fds=[self.listener.fileno()], start_new_session=True)

        def kill():
            with contextlib.suppress(ProcessLookupError):
                os.killpg(server.pid, signal.SIGKILL)
            server.wait()

        self.addCleanup(kill)
        return server

    def gunicorn(self, app, *flags, patch=""):
        return self.serve("gunicorn", "--workers=3", f"--bind=fd://{self.listener.fileno()}", *flags, f"service:{app}", patch=patch)

    def start_loop(self, *flags, patch=""):
        return self.gunicorn(f"start_loop({str(self.loaded)!r})", *flags, patch=patch)

    def get(self):
        with contextlib.closing(http.client.HTTPConnection(*self.listener.getsockname(), timeout=PATIENCE)) as connection:
            connection.request("GET", "/")
            return connection.getresponse().status

    def records(self):
        return [line.split() for line in self.work.read_text().splitlines()]

    def waiters(self):
        return {one["owner"] for one in call("Waiters", name=self.name)["waiting"]}

    def expect_one_process_per_token(self, waiters):
        self.assertEqual(self.get(), 200)
        wait_for(lambda: len(self.waiters()) >= waiters)
        before = len(self.records())
        wait_for(lambda: len(self.records()) > before + 10)
        records = self.records()
        self.assertEqual(len({(pid, token) for pid, _, token in records}), len({token for _, _, token in records}))

    def test_sync_workers_take_over_from_each_other(self):
        self.loaded.touch()
        self.start_loop()
        self.expect_one_process_per_token(waiters=2)
        os.kill(int(self.records()[-1][0]), signal.SIGKILL)
        self.expect_one_process_per_token(waiters=2)

    def test_sync_workers_with_preload(self):
        self.start_loop("--preload")
        wait_for(self.records)
        self.loaded.touch()
        self.expect_one_process_per_token(waiters=0)

    def test_gevent_workers(self):
        self.loaded.touch()
        self.start_loop("--worker-class=gevent")
        self.expect_one_process_per_token(waiters=2)

    def test_gevent_workers_forked_while_holding(self):
        self.start_loop("--worker-class=gevent", "--preload", patch="yes")
        wait_for(self.records)
        self.loaded.touch()
        self.expect_one_process_per_token(waiters=3)

    def test_gevent_workers_forked_while_waiting(self):
        client = Client(ADDRESSES)
        grant = client.acquire(self.name, "another", 600_000)
        self.start_loop("--worker-class=gevent", "--preload", patch="yes")
        wait_for(self.waiters)
        self.loaded.touch()
        wait_for(lambda: len(self.waiters()) == 4)
        client.release(self.name, grant.owner, grant.token)
        self.expect_one_process_per_token(waiters=3)

    def test_apscheduler_in_every_worker(self):
        self.gunicorn("start_scheduler()")
        wait_for(lambda: len(self.records()) >= 4)
        slots = [slot for _, _, _, slot in self.records()]
        self.assertEqual(len(slots), len(set(slots)))

    def test_uvicorn_runs_many_jobs_and_releases_them_at_shutdown(self):
        server = self.serve("uvicorn", f"--fd={self.listener.fileno()}", "--lifespan=on", "service:asgi")
        wait_for(lambda: len(self.records()) == 33)
        self.assertEqual(self.get(), 200)
        server.terminate()
        server.wait(PATIENCE)
        self.assertEqual([lease for lease in call("List", prefix=self.name)["leases"] if lease.get("owner")], [])
