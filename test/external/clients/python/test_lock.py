"""Client.lock against a real cluster."""

import dataclasses
import gc
import subprocess
import sys
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from raftlease import Client, Grant, RefusedError, Signal
from support import ADDRESSES, PATIENCE, call, holder, new_name, outcomes, wait_for


def lose(grant: Grant) -> None:
    """Ends grant in the cluster, and waits until its holder knows."""
    call("Release", name=grant.name, owner=grant.owner, token=grant.token)
    wait_for(lambda: grant.remaining() == 0)


class Lock(unittest.TestCase):
    def setUp(self) -> None:
        self.client, self.name = Client(ADDRESSES), new_name()

    def test_blocks_exclude_each_other(self) -> None:  # G1
        total = 0

        def add(_: int) -> None:
            nonlocal total
            with self.client.lock(self.name):
                seen = total
                time.sleep(0.001)
                total = seen + 1

        with ThreadPoolExecutor(8) as pool:
            list(pool.map(add, range(40)))
        self.assertEqual(total, 40)
        self.assertFalse(holder(self.name))

    def test_an_inner_run_follows_the_outer_signal(self) -> None:
        def outer(signal: Signal, grant: Grant) -> None:
            def inner(inner_signal: Signal, _: Grant) -> None:
                lose(grant)
                self.assertTrue(inner_signal.is_set())
                followed.append(True)

            self.client.run(new_name(), inner, ttl_ms=600_000, stop=signal)

        followed: list[bool] = []
        with self.assertLogs("raftlease", "ERROR"), self.assertRaisesRegex(RefusedError, "lost"):
            self.client.run(self.name, outer, ttl_ms=3_000)
        self.assertTrue(followed)

    def test_the_lease_is_renewed_until_the_block_ends(self) -> None:
        with self.client.lock(self.name, ttl_ms=3_000) as grant:
            time.sleep(3.5)
            self.assertEqual(holder(self.name), grant.owner)
        self.assertEqual(grant.remaining(), 0)
        wait_for(lambda: outcomes(self.name) == ["succeeded"])

    def test_the_exception_of_the_job_is_raised_unchanged(self) -> None:
        @dataclasses.dataclass(frozen=True)
        class DeclinedError(Exception):
            order: int

        def fail(error: Exception) -> None:
            raise error

        for error in DeclinedError(7), StopIteration():
            with self.assertRaises(type(error)), self.client.lock(self.name):
                fail(error)
            with self.assertRaises(type(error)):
                self.client.run(self.name, lambda *_, error=error: fail(error))
            self.assertFalse(holder(self.name))

    def test_a_loss_is_raised_however_the_block_ends(self) -> None:  # G4
        def returns() -> int:
            with self.client.lock(self.name, ttl_ms=3_000) as grant:
                lose(grant)
                return 1

        def fails() -> None:
            with self.client.lock(self.name, ttl_ms=3_000) as grant:
                lose(grant)
                raise KeyError

        for block in returns, fails:
            with self.assertLogs("raftlease", "ERROR"), self.assertRaises(RefusedError) as raised:
                block()
            self.assertEqual(raised.exception.code, "lost")

    def test_every_exception_passes_and_releases_the_lease(self) -> None:
        for kind in KeyError, StopIteration, KeyboardInterrupt, SystemExit, GeneratorExit:

            def job(*_: object, kind: type[BaseException] = kind) -> None:
                raise kind

            with self.assertRaises(kind), self.client.lock(self.name, wait=False):
                job()
            with self.assertRaises(kind):
                self.client.run(self.name, job, wait=False)
        self.assertFalse(holder(self.name))

    def test_misuse_is_an_error(self) -> None:
        block = self.client.lock(self.name)
        self.assertFalse(callable(block), "as a decorator, it would not protect an async function")
        with block, self.assertRaisesRegex(RuntimeError, "used twice"), block:
            pass

    def test_a_dropped_block_keeps_its_lease(self) -> None:
        code = (
            "import gc, raftlease, sys\n"
            "grant = raftlease.Client(sys.argv[2:]).lock(sys.argv[1]).__enter__()\n"
            "gc.collect()\n"
            "assert grant.remaining() > 0"
        )
        subprocess.run([sys.executable, "-c", code, self.name, *ADDRESSES], timeout=PATIENCE, check=True)

    def test_a_block_in_an_abandoned_generator_is_released(self) -> None:
        def rows() -> object:
            with self.client.lock(self.name):
                yield 1

        next(rows())
        gc.collect()
        self.assertFalse(holder(self.name))

    def exit_inside_a_block(self, code: str, exit_code: int = 0) -> str:
        """Runs code in a process of its own, with a generator function rows that holds the lease, and returns its standard error."""
        start = (
            "import contextlib, os, raftlease, sys\n"
            "client = raftlease.Client(sys.argv[2:])\n"
            "def rows():\n"
            "    with client.lock(sys.argv[1], ttl_ms=60_000):\n"
            "        yield 1\n"
        )
        self.name, by_name = new_name(), [address.replace("127.0.0.1", "localhost") for address in ADDRESSES]
        command = [sys.executable, "-c", start + code, self.name, *by_name]
        process = subprocess.run(command, timeout=PATIENCE, check=False, stderr=subprocess.PIPE, text=True)
        self.assertEqual(process.returncode, exit_code, process.stderr)
        return process.stderr

    def test_the_exit_releases_a_block_in_a_suspended_generator(self) -> None:
        lookup_is_due = "raftlease._addresses._REFRESH = 0\n"
        consumer_raises = "def consume():\n    source = rows()\n    for _ in source: raise KeyError\nconsume()"
        for code, exit_code in ("source = rows(); next(source)", 0), (consumer_raises, 1):
            self.assertNotIn("Exception ignored", self.exit_inside_a_block(lookup_is_due + code, exit_code))
            self.assertFalse(holder(self.name))

    def test_a_block_that_cannot_be_released_ends_quietly(self) -> None:
        for code in (
            "contextlib.ExitStack().enter_context(client.lock(sys.argv[1]))",
            "os.source = rows(); next(os.source)",  # outlives the client's modules
            "source = rows(); next(source); raftlease._fork.lock.acquire()",  # as if a renewal had been stopped with the lock
        ):
            self.assertEqual(self.exit_inside_a_block(code), "")
