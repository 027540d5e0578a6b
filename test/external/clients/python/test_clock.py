"""Grants on a machine whose time daemon slows every clock and timer but the raw clock."""

import os
import sys
import time
import unittest
from unittest import mock

from raftlease import Client, RefusedError
from raftlease._raw_clock import timer_delay
from support import ADDRESSES, PATIENCE, new_name

TTL_MS = 600_000


@unittest.skipUnless(sys.platform == "linux", "only Linux has the raw clock")
class RawClock(unittest.TestCase):
    def setUp(self):
        self.client, self.ahead = Client(ADDRESSES), {}
        read = time.clock_gettime
        self.enterContext(mock.patch("time.clock_gettime", lambda clock: read(clock) + self.ahead.get(clock, 0)))

    def acquire(self):
        return self.client.acquire(new_name(), "holder", TTL_MS)

    def test_slew_and_suspend_add_up(self):
        grant = self.acquire()
        self.ahead[time.CLOCK_MONOTONIC_RAW] = 300
        self.assertTrue(0 < grant.remaining() < TTL_MS / 2)
        self.ahead[time.CLOCK_BOOTTIME] = 300
        self.assertEqual(grant.remaining(), 0)

    def test_a_slow_raw_clock_extends_nothing(self):
        grant = self.acquire()
        self.ahead[time.CLOCK_MONOTONIC_RAW] = -3_600
        with mock.patch("time.monotonic", lambda now=time.monotonic: now() + 600):
            self.assertEqual(grant.remaining(), 0)

    def test_a_denied_raw_clock(self):
        with mock.patch("time.clock_gettime", side_effect=PermissionError):
            self.assertGreater(self.acquire().remaining(), 0)

    def test_it_ends_a_job_and_a_forked_child(self):
        ended = []

        def job(signal, grant):
            if (child := os.fork()) == 0:
                before = grant.remaining()
                self.ahead[time.CLOCK_MONOTONIC_RAW] = 600
                os._exit(0 if before > 0 and grant.remaining() == 0 else 1)
            ended.append(os.waitpid(child, 0)[1] == 0)
            self.ahead[time.CLOCK_MONOTONIC_RAW] = 600
            ended.append(signal.wait(PATIENCE))

        self.assertRaises(RefusedError, self.client.run, new_name(), job, ttl_ms=TTL_MS)
        self.assertEqual(ended, [True, True])

    def test_slowed_timers_do_not_overshoot(self):
        left = 100
        while left > 0:
            left -= timer_delay(left) / 0.9
        self.assertGreater(left, -0.2)
