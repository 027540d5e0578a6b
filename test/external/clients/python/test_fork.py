"""A fork in each state of a call. The Go test runs this file with threads, and with gevent's greenlets."""

import os
import socket
import sys
import threading
import time
import unittest

from raftlease import Client, RefusedError
from support import ADDRESSES, PATIENCE, call, holder, new_name, wait_for

greenlets_only = unittest.skipUnless("gevent" in sys.modules, "a fork does not copy other threads")


def in_child(body):
    """Calls body in a forked child, and returns a function that waits for the repr of its result or error."""
    ours, theirs = socket.socketpair()
    pid = os.fork()
    if pid == 0:
        try:
            theirs.sendall(repr(body()).encode())
        except BaseException as error:
            theirs.sendall(repr(error).encode())
        finally:
            os._exit(0)
    theirs.close()

    def result():
        with ours:
            ours.settimeout(2 * PATIENCE)
            text = ours.recv(4096).decode()
        os.waitpid(pid, 0)
        return text

    return result


class Fork(unittest.TestCase):
    def setUp(self):
        self.client, self.name = Client(ADDRESSES), new_name()
        self.stop, self.results = threading.Event(), []

    def background(self, function, *args, **options):
        def target():
            try:
                self.results.append(function(*args, **options))
            except Exception as error:
                self.results.append(error)
            threading.current_thread()  # lets a forked copy end quietly

        thread = threading.Thread(target=target)
        thread.start()
        self.addCleanup(thread.join)
        self.addCleanup(self.stop.set)
        return thread

    def waiters(self):
        return call("Waiters", name=self.name)["waiting"]

    def test_a_child_cannot_acquire_with_an_owner_of_its_parent(self):
        self.assertTrue(self.client.acquire(self.name, "holding", 60_000))
        self.assertIsNone(self.client.acquire(self.name, "waiting", 60_000))
        for owner in ("holding", "waiting"):
            result = in_child(lambda owner=owner: self.client.acquire(self.name, owner, 60_000))
            self.assertIn("create an owner after the fork", result())

    def test_a_child_can_use_an_owner_that_its_parent_has_released(self):
        self.client.release(self.name, "me", self.client.acquire(self.name, "me", 60_000).token)
        self.assertIn("Grant", in_child(lambda: self.client.acquire(self.name, "me", 60_000))())

    def test_a_child_does_not_keep_its_parent_in_the_queue(self):
        self.client.acquire(self.name, "another", 600_000)
        waiter = self.background(self.client.run, self.name, print, ttl_ms=600_000, stop=self.stop)
        owner = wait_for(self.waiters)[0]["owner"]
        result = in_child(lambda: wait_for(lambda: all(one["owner"] != owner for one in self.waiters())))
        self.stop.set()
        waiter.join()
        self.assertEqual(result(), "True")

    @greenlets_only
    def test_a_copied_waiter_gets_its_own_owner(self):
        first = self.client.acquire(self.name, "another", 60_000)
        waiter = self.background(self.client.run, self.name, lambda _, grant: (grant.owner.split("/")[1], grant.token))
        wait_for(self.waiters)
        result = in_child(lambda: wait_for(lambda: self.results)[0])
        wait_for(lambda: len({one["owner"] for one in self.waiters()}) == 2)
        self.client.release(self.name, first.owner, first.token)
        waiter.join()
        pid, token = self.results[0]
        child = result()
        self.assertEqual(pid, str(os.getpid()))
        self.assertRegex(child, rf"^\('(?!{pid}')\d+', (?!{token}\))\d+\)$")

    @greenlets_only
    def test_a_copied_acquire_is_refused(self):
        with socket.create_server(("127.0.0.1", 0)) as server:
            client = Client([f"127.0.0.1:{server.getsockname()[1]}"], timeout_ms=1_000)
            self.background(client.acquire, self.name, "me", 60_000)
            with server.accept()[0]:
                result = in_child(lambda: wait_for(lambda: self.results))
                self.assertIn("create an owner after the fork", result())

    @greenlets_only
    def test_copied_jobs_do_not_finish_their_steps(self):
        names, steps, handles = [new_name() for _ in range(3)], [], {}

        def job(signal, grant):
            handles[grant.name] = signal, grant
            try:
                while not self.stop.is_set():
                    time.sleep(0)  # so each job is due to resume when the fork happens
                    steps.append(os.getpid())
            finally:
                time.sleep(0.01)

        def child():
            wait_for(lambda: len(self.results) == 3)
            codes = {error.code for error in self.results if isinstance(error, RefusedError)}
            return codes, os.getpid() in steps, {(signal.is_set(), grant.remaining()) for signal, grant in handles.values()}

        threads = [self.background(self.client.run, name, job) for name in names]
        wait_for(lambda: len(handles) == 3)
        self.assertEqual(in_child(child)(), "({'lost'}, False, {(True, 0.0)})")
        self.assertEqual([holder(name) for name in names], [handles[name][1].owner for name in names])
        self.stop.set()
        for thread in threads:
            thread.join()
        self.assertEqual(self.results, [None] * 3)

    @greenlets_only
    def test_a_copied_job_that_waits_for_its_signal_ends(self):
        started = threading.Event()
        self.background(self.client.run, self.name, lambda signal, _: started.set() or signal.wait(), stop=self.stop)
        started.wait(PATIENCE)
        self.assertEqual(in_child(lambda: wait_for(lambda: self.results)[0].detail["reason"])(), "'forked'")

    def test_a_child_of_the_job_follows_the_lease_and_does_not_renew_it(self):
        sent = []
        send = self.client._send
        self.client._send = lambda *args: sent.append(os.getpid()) or send(*args)

        def job(signal, grant):
            return in_child(lambda: (signal.wait(grant.ttl_ms * 0.6 / 1000), os.getpid() in sent))()

        self.assertEqual(self.client.run(self.name, job, ttl_ms=3_000), "(False, False)")
