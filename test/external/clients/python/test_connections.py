"""Which calls reuse a connection, and what happens when that is dead."""

import contextlib
import ctypes
import os
import socket
import threading
import time
import unittest
from unittest import mock

from raftlease import Client, Grant, NotDoneError, Signal
from support import ADDRESSES, PATIENCE, FakeMember, holder, new_name, wait_for


class Relay:
    """A balancer in front of a member. renewals has the number of renewals on each of its connections."""

    def __init__(self, test: unittest.TestCase) -> None:
        self._listener = test.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.address = f"127.0.0.1:{self._listener.getsockname()[1]}"
        self.renewals: dict[socket.socket, int] = {}
        self.open: set[socket.socket] = set()
        self.forgotten: set[socket.socket] = set()  # it drops their data without a word
        threading.Thread(target=self._accept, daemon=True).start()

    def await_renewals(self, more: int, signal: Signal) -> None:
        want = sum(list(self.renewals.values())) + more
        wait_for(lambda: signal.is_set() or sum(list(self.renewals.values())) >= want)

    def _accept(self) -> None:
        host, _, port = ADDRESSES[0].rpartition(":")
        with contextlib.suppress(OSError):
            while True:
                near, far = self._listener.accept()[0], socket.create_connection((host, int(port)))
                self.renewals[near] = 0
                self.open.add(near)
                for ends in (near, far), (far, near):
                    threading.Thread(target=self._copy, args=(near, *ends), daemon=True).start()

    def _copy(self, near: socket.socket, source: socket.socket, target: socket.socket) -> None:
        with contextlib.suppress(OSError), source:
            while part := source.recv(1 << 16):
                if near not in self.forgotten:
                    self.renewals[near] += part.count(b"/Renew ")
                    target.sendall(part)
            target.shutdown(socket.SHUT_WR)
        self.open.discard(near)


class Connections(unittest.TestCase):
    def test_a_short_run_needs_one_connection(self) -> None:
        relay = Relay(self)
        client = Client([relay.address])
        with mock.patch("raftlease._FRESH_CONNECTION_MS", PATIENCE * 1000):  # on a busy machine, no run is short
            client.run(new_name(), lambda *_: None)
            with client.lock(new_name()):
                pass
        self.assertEqual(len(relay.renewals), 2)
        wait_for(lambda: not relay.open)

    def test_a_release_avoids_a_connection_that_has_been_idle(self) -> None:
        relay, name = Relay(self), new_name()
        with Client([relay.address], timeout_ms=5_000).lock(name, ttl_ms=600_000):  # it has the time for only one attempt
            time.sleep(1.1)
            relay.forgotten |= relay.open
        self.assertFalse(holder(name))

    def test_a_child_that_bypasses_the_hooks_of_fork_leaves_the_connection_alone(self) -> None:  # G1
        """uWSGI forks its workers in C."""
        relay, name, parent = Relay(self), new_name(), os.getpid()
        client = Client([relay.address])
        try:
            with client.lock(name, ttl_ms=600_000) as grant:
                if child := ctypes.PyDLL(None).fork():
                    os.waitpid(child, 0)
                    self.assertEqual(holder(name), grant.owner)
        finally:
            if os.getpid() != parent:
                os._exit(0)
        self.assertFalse(holder(name))

    def test_renewals_share_a_connection_that_ends_with_the_run(self) -> None:
        relay = Relay(self)
        Client([relay.address]).run(new_name(), lambda signal, _: relay.await_renewals(3, signal), ttl_ms=4_000)
        self.assertGreaterEqual(max(relay.renewals.values()), 2)
        wait_for(lambda: not relay.open)

    def test_a_lease_outlasts_a_connection_that_is_forgotten_or_closed(self) -> None:
        relay = Relay(self)

        def job(signal: Signal, _: Grant) -> None:
            relay.await_renewals(2, signal)
            relay.forgotten |= relay.open
            relay.await_renewals(2, signal)
            for connection in list(relay.open):
                connection.shutdown(socket.SHUT_RDWR)
            relay.await_renewals(2, signal)

        Client([relay.address]).run(new_name(), job, ttl_ms=4_000)  # it raises if the lease is lost

    def test_many_leases_leave_file_descriptors_to_the_application(self) -> None:
        relay = Relay(self)
        with mock.patch("raftlease._kept_connection._MAX_KEPT", 0):
            Client([relay.address]).run(new_name(), lambda signal, _: relay.await_renewals(2, signal), ttl_ms=4_000)
        self.assertEqual(max(relay.renewals.values()), 1)

    def test_other_calls_share_no_connection(self) -> None:  # G1
        """A fork that bypasses Python's hooks would let one process read the grant of another from it."""
        relay, name = Relay(self), new_name()
        client = Client([relay.address])
        grant = client.acquire(name, "me", 60_000)
        client.renew(name, "me", grant.token, 60_000)
        wait_for(lambda: not relay.open)


class RenewalByHand(unittest.TestCase):
    def setUp(self) -> None:
        self.relay, self.name = Relay(self), new_name()

    def test_it_outlasts_a_balancer_that_forgets_its_connections(self) -> None:
        client = Client([self.relay.address])
        token = client.acquire(self.name, "me", 600_000).token
        self.relay.forgotten |= self.relay.open
        self.assertTrue(client.renew(self.name, "me", token, 600_000))
        self.assertEqual(sorted(self.relay.renewals.values()), [0, 1])

    def test_it_has_time_for_another_member_if_one_hangs(self) -> None:
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        token = Client(ADDRESSES).acquire(self.name, "me", 600_000).token
        client = Client([f"127.0.0.1:{silent.getsockname()[1]}", *ADDRESSES])
        self.assertTrue(client.renew(self.name, "me", token, 10_000))

    def test_a_slow_member_gets_a_single_request(self) -> None:
        member = FakeMember(hook=lambda *_: time.sleep(1.2))
        self.addCleanup(member.stop)
        self.assertTrue(Client([member.address]).renew(self.name, "me", 1, 60_000))
        self.assertEqual(len(member.calls), 1)


class Rejections(unittest.TestCase):
    def start(self, status: int, body: object) -> str:
        member = FakeMember(hook=lambda *_: (status, body))
        self.addCleanup(member.stop)
        return member.address

    def test_run_gives_up_if_no_member_accepts_its_credentials(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as listener:
            down = f"127.0.0.1:{listener.getsockname()[1]}"
        detail = {"code": "denied", "faults": [{"field": "caller"}], "reason": "credentials"}
        for rejecting in self.start(401, {}), self.start(403, {"error": detail}):
            with self.assertRaises(NotDoneError) as raised:
                Client([rejecting, down], timeout_ms=600_000).run("x", lambda *_: None)
            self.assertEqual((raised.exception.code, raised.exception.detail["reason"]), ("denied", "credentials"))

    def test_one_server_that_rejects_them_does_not_end_a_wait(self) -> None:
        electing = FakeMember(hook=lambda *_: (503, {"error": {"code": "unavailable"}}) if len(electing.calls) < 4 else None)
        self.addCleanup(electing.stop)
        self.assertEqual(Client([self.start(401, {}), electing.address]).run("x", lambda *_: "ran"), "ran")
