"""Names with several addresses, and a failing resolver."""

import socket
import threading
import unittest
from unittest import mock

from raftlease import Client, NotDoneError
from support import FakeMember, wait_for

getaddrinfo = socket.getaddrinfo


class Names(unittest.TestCase):
    def setUp(self):
        self.records, self.silent, self.ended = {}, False, threading.Event()
        self.first = FakeMember("127.0.0.1")
        self.port = self.first.server_port
        self.second = FakeMember("127.0.0.2", self.port)
        self.addCleanup(self.first.stop)
        self.addCleanup(self.second.stop)
        self.addCleanup(self.ended.set)
        self.enterContext(mock.patch("socket.getaddrinfo", self.resolve))

    def resolve(self, host, port, *args):
        if self.silent:
            self.ended.wait()
        if host not in self.records:
            raise socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution")
        return [result for ip in self.records[host] for result in getaddrinfo(ip, port, *args)]

    def client(self, *hosts, timeout_ms=10_000):
        return Client([f"{host}:{self.port}" for host in hosts], timeout_ms=timeout_ms)

    def test_a_member_that_hangs_is_passed_over(self):
        self.records = {"leases.test": ["127.0.0.1", "127.0.0.2"]}
        self.first.hook = lambda verb, _: verb == "Renew" and self.ended.wait() and None
        client = self.client("leases.test")
        client.run("x", lambda signal, _: wait_for(lambda: signal.is_set() or len(self.second.calls) > 1), ttl_ms=3_000)
        self.assertEqual([verb for verb, _ in self.first.calls], ["Acquire", "Renew"])
        self.assertEqual(self.second.calls[0], ("Renew", f"leases.test:{self.port}"))

    def expect_failover_without_dns(self, silent):
        self.records = {"a.test": ["127.0.0.1"], "b.test": ["127.0.0.2"]}
        client = self.client("a.test", "b.test")
        client.acquire("x", "me", 60_000)
        self.records, self.silent = {}, silent
        with mock.patch("raftlease._addresses._REFRESH", 0), mock.patch("raftlease._addresses._REFRESH_AFTER_FAILURE", 0):
            self.assertTrue(client.renew("x", "me", 1, 60_000))
            self.first.stop()
            self.assertTrue(client.renew("x", "me", 1, 60_000))
            self.assertTrue(client.renew("x", "me", 1, 60_000))

    def test_a_crash_while_lookups_fail(self):
        self.expect_failover_without_dns(silent=False)

    def test_a_crash_while_lookups_hang(self):
        self.expect_failover_without_dns(silent=True)

    def test_a_changed_record_is_followed(self):
        self.records = {"leases.test": ["127.0.0.1"]}
        client = self.client("unknown.test", "leases.test")
        client.acquire("x", "me", 60_000)
        self.first.stop()
        self.records = {"leases.test": ["127.0.0.2"]}
        self.assertTrue(client.renew("x", "me", 1, 60_000))

    def test_a_name_that_never_resolves_is_an_error_within_the_timeout(self):
        for self.silent, want in ((False, "Temporary failure"), (True, "no response from the name server")):
            with self.assertRaisesRegex(NotDoneError, f"unknown.test:{self.port}: .*{want}"):
                self.client("unknown.test", timeout_ms=500).acquire("x", "me", 60_000)
