"""Asyncio jobs that do not end at the first cancellation."""

import asyncio
import contextlib
import contextvars
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from raftlease import NotDoneError, RefusedError
from raftlease.aio import AsyncClient, to_thread
from support import PATIENCE, FakeMember, wait_for

LOST, HANDOVER = (400, {"message": "lost", "error": {"code": "lost"}}), (200, {"wantedBy": "another"})


class Cancellation(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        asyncio.get_running_loop().slow_callback_duration = PATIENCE
        self.renewal, self.events = None, []  # the member's response to a renewal; None grants it
        self.member = FakeMember(hook=lambda verb, _: verb == "Renew" and self.renewal)
        self.addCleanup(self.member.stop)

    def start(self, job, **options):
        return asyncio.create_task(AsyncClient([self.member.address]).run("job", job, ttl_ms=3_000, **options))

    async def result(self, task):
        await asyncio.wait([task], timeout=PATIENCE)
        self.assertTrue(task.done(), "the job still runs")
        return task.result()

    async def expect_loss(self, job, **options):
        with self.assertLogs("raftlease", "ERROR") as logs, self.assertRaisesRegex(RefusedError, "lost"):
            await self.result(self.start(job, **options))
        return logs.output

    async def ignore_cancellations(self, count):
        for _ in range(count):
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.Event().wait()

    async def steps_with_wait_for(self, _):
        """Python 3.11 swallows every cancellation of this loop, because each step is done before wait_for wakes up."""

        async def instant_step():
            pass

        while True:
            await asyncio.wait_for(asyncio.create_task(instant_step()), PATIENCE)

    async def test_wait_for_swallows_no_loss(self):
        async def freeze():
            self.enterContext(mock.patch("time.time", lambda now=time.time: now() + 3_600))

        async def step():
            self.events.append("step")

        async def job(_):
            await asyncio.wait_for(asyncio.create_task(freeze()), PATIENCE)
            for _ in range(1_000):
                await asyncio.wait_for(asyncio.create_task(step()), PATIENCE)

        await self.expect_loss(job)
        self.assertEqual(self.events, [])

    async def test_wait_for_swallows_no_handover(self):
        self.renewal = HANDOVER
        with self.assertRaisesRegex(NotDoneError, "handover"):
            await self.result(self.start(self.steps_with_wait_for))

    async def test_wait_for_swallows_no_shutdown(self):
        async def job(grant):
            asyncio.get_running_loop().call_soon(task.cancel)
            await self.steps_with_wait_for(grant)

        task = self.start(job)
        with self.assertRaises(asyncio.CancelledError):
            await self.result(task)

    async def test_a_job_is_cancelled_until_it_ends(self):
        async def job(_):
            await self.ignore_cancellations(3)
            await asyncio.Event().wait()

        self.renewal = LOST
        with self.assertLogs("raftlease", "ERROR"), self.assertRaisesRegex(RefusedError, "lost"):
            async with asyncio.timeout(PATIENCE):
                await AsyncClient([self.member.address]).run("job", job, ttl_ms=3_000)
        self.assertEqual(asyncio.current_task().cancelling(), 0)

    async def test_the_tasks_of_its_groups_are_cancelled_until_they_end(self):
        async def group_of(coroutine):
            async with asyncio.TaskGroup() as group:
                group.create_task(coroutine)

        self.renewal = LOST
        await self.expect_loss(lambda _: group_of(group_of(self.ignore_cancellations(3))))

    async def test_a_handover_allows_a_long_cleanup_until_the_lease_is_lost(self):
        async def job(_):
            await self.ignore_cancellations(1)
            await asyncio.sleep(1)
            self.events.append("cleaned up")
            self.renewal = LOST
            await asyncio.Event().wait()

        self.renewal = HANDOVER
        await self.expect_loss(job)
        self.assertEqual(self.events, ["cleaned up"])

    async def test_a_loss_allows_a_cleanup_within_the_margin(self):
        async def job(_):
            await self.ignore_cancellations(1)
            await asyncio.sleep(0.3)
            self.events.append("cleaned up")

        self.renewal = LOST
        with mock.patch("raftlease._async_job._MIN_CLEANUP", 0):
            await self.expect_loss(job, margin_ms=1_500)
        self.assertEqual(self.events, ["cleaned up"])

    async def test_a_job_that_blocks_the_loop_after_a_loss_is_logged(self):
        async def job(_):
            wait_for(lambda: len(logs.output) > 1)

        self.renewal = LOST
        with self.assertLogs("raftlease", "ERROR") as logs, self.assertRaisesRegex(RefusedError, "lost"):
            await self.start(job)
        self.assertRegex(logs.output[1], 'job of lease "job" still runs')


class ToThread(unittest.IsolatedAsyncioTestCase):
    async def test_the_result_the_error_and_the_context(self):
        variable = contextvars.ContextVar("variable")
        variable.set("value")
        self.assertEqual(await to_thread(int, "17", base=8), 15)
        self.assertEqual(await to_thread(variable.get), "value")
        with self.assertRaises(ValueError):
            await to_thread(int, "x")

    async def test_a_cancellation_waits_for_a_running_function_and_drops_a_queued_one(self):
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
        started, finish, called = threading.Event(), threading.Event(), []
        self.addCleanup(finish.set)
        running = asyncio.create_task(to_thread(lambda: (started.set(), finish.wait())))
        queued = asyncio.create_task(to_thread(called.append, "queued"))
        await asyncio.sleep(0)
        started.wait(PATIENCE)
        for _ in range(10):
            running.cancel()
            queued.cancel()
            await asyncio.sleep(0)
        self.assertFalse(running.done())
        finish.set()
        await asyncio.wait([running, queued])
        self.assertEqual((running.cancelled(), queued.cancelled(), called), (True, True, []))
