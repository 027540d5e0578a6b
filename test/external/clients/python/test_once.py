"""Client.once, and the vectors that it shares with Go and TypeScript."""

import base64
import json
import os
import pathlib
import subprocess
import sys
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from unittest import mock

from raftlease import Client, NotDoneError, RefusedError
from raftlease._mark import parse_mark, parse_time
from support import ADDRESSES, PATIENCE, FakeMember, call, new_name, outcomes, wait_for

SLOT, HOUR = datetime(2020, 12, 24, 18, tzinfo=UTC), timedelta(hours=1)


class Marks(unittest.TestCase):
    def test_the_shared_vectors(self):
        vectors = json.loads(pathlib.Path(os.environ["MARKS"]).read_text())
        self.assertGreater(len(vectors), 10)
        for vector in vectors:
            with self.subTest(vector["case"], data=vector["data"]):
                data = vector["data"].encode()
                if vector.get("invalid"):
                    self.assertRaises(RefusedError, parse_mark, data)
                for step in vector.get("steps", []):
                    mark, slot, now = parse_mark(data), parse_time(step["slot"]), parse_time(step["now"])
                    self.assertEqual(mark.is_open(slot, now), "stored" in step, step)
                    if "stored" in step:
                        data = mark.add(slot).encode()
                        self.assertEqual(data.decode(), step["stored"])
                    else:
                        self.assertEqual(mark.why_skipped(slot, now), step.get("skipped"))


class Once(unittest.TestCase):
    def setUp(self):
        self.client, self.name, self.runs = Client(ADDRESSES), new_name(), []
        self.pool = self.enterContext(ThreadPoolExecutor(8))

    def once(self, slot, client=None, **options):
        return (client or self.client).once(self.name, slot, lambda *_: self.runs.append(slot), **options)

    def test_one_of_many_calls_runs_the_slot(self):
        for slot, wait in ((SLOT, True), (SLOT + HOUR, False)):
            calls = [self.pool.submit(self.once, slot, Client(ADDRESSES), wait=wait) for _ in range(8)]
            self.assertEqual(sum(not one.exception() and one.result() for one in calls), 1)
        self.assertEqual(self.runs, [SLOT, SLOT + HOUR])
        wait_for(lambda: outcomes(self.name).count("succeeded") == 2)

    def test_the_mark_is_read_again_under_the_lease(self):
        marks = ["", base64.b64encode(b"raftlease-once/1 2020-12-24T18:00:00Z").decode()]
        releases = []

        def hook(verb, request):
            if verb == "Release":
                releases.append(request["outcome"])
            return verb == "Get" and (200, {"data": marks.pop(0)})

        member = FakeMember(hook=hook)
        self.addCleanup(member.stop)
        self.assertFalse(self.once(SLOT, Client([member.address])))
        self.assertEqual(releases, [""])

    def test_the_job_does_not_start_if_the_lease_ends_during_the_write(self):
        late = mock.patch("time.time", lambda now=time.time: now() + 3_600)
        member = FakeMember(hook=lambda verb, _: verb == "Put" and late.start() and None)
        self.addCleanup(member.stop)
        self.addCleanup(late.stop)
        self.assertRaisesRegex(RefusedError, "is lost", self.once, SLOT, Client([member.address]))
        self.assertEqual(self.runs, [])

    def test_a_failed_slot_does_not_run_again(self):
        def job(*_):
            raise RefusedError("of the job", {"code": "held"})

        self.assertRaisesRegex(RefusedError, "of the job", self.client.once, self.name, SLOT, job)
        self.assertFalse(self.once(SLOT))

    def test_a_call_does_not_wait_for_a_running_slot(self):
        def job(*_):
            self.runs.append(self.pool.submit(self.once, SLOT).result(PATIENCE))

        self.assertTrue(self.client.once(self.name, SLOT, job))
        self.assertEqual(self.runs, [False])

    def test_only_the_latest_slot_runs_after_an_overrun(self):
        grant = self.client.acquire(self.name, "overrunning", 60_000)
        with self.assertLogs("raftlease", "INFO") as logs:
            stale = self.pool.submit(self.once, SLOT)
            wait_for(lambda: logs.output)
            latest = self.pool.submit(self.once, SLOT + HOUR)
            self.assertFalse(stale.result(PATIENCE))
        self.assertIn("skipped a run", "".join(logs.output))
        self.client.release(self.name, grant.owner, grant.token)
        self.assertTrue(latest.result(PATIENCE))

    def test_the_wait_can_be_refused_or_stopped(self):
        self.client.acquire(self.name, "another", 60_000)
        self.assertRaisesRegex(RefusedError, "held", self.once, SLOT, wait=False)
        stop = threading.Event()
        waiting = self.pool.submit(self.once, SLOT, stop=stop)
        stop.set()
        self.assertIsInstance(waiting.exception(PATIENCE), NotDoneError)

    def test_only_a_thread_of_a_pool_stops_waiting_at_exit(self):
        grant = self.client.acquire(self.name, "another", 600_000)
        program = f"""
import concurrent.futures, datetime, threading, raftlease
def once(who):
    print(who, raftlease.Client({ADDRESSES}).once({self.name!r}, {SLOT!r}, lambda *_: None), flush=True)
threading.Thread(target=once, args=["thread"]).start()
threading.Event().wait(0.5)  # a thread that stopped waiting too would do so first
pool = concurrent.futures.ThreadPoolExecutor()
pool.submit(once, "pool")
"""
        process = self.enterContext(subprocess.Popen([sys.executable, "-c", program], stdout=subprocess.PIPE, text=True))
        self.addCleanup(process.kill)
        self.assertEqual(self.pool.submit(process.stdout.readline).result(PATIENCE), "pool False\n")
        self.client.release(self.name, grant.owner, grant.token)
        self.assertEqual(process.communicate(timeout=PATIENCE)[0], "thread True\n")

    def test_other_data_and_a_mark_far_ahead_are_errors(self):
        grant = self.client.acquire(self.name, "another", 60_000)
        for data, want in ((b"row 7", "different lease name"), (b"raftlease-once/1 9000-01-01T00:00:00Z", "future slot")):
            call("Put", name=self.name, owner=grant.owner, token=grant.token, data=base64.b64encode(data).decode())
            self.assertRaisesRegex(RefusedError, want, self.once, SLOT)

    def test_a_slot_needs_a_time_zone(self):
        for slot in (SLOT.replace(tzinfo=None), SLOT.date(), SLOT.timestamp()):
            self.assertRaisesRegex(ValueError, "time zone", self.once, slot)
