"""AsyncClient against a real cluster."""

import asyncio
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from unittest import mock

from raftlease import NotDoneError, RefusedError
from raftlease.aio import AsyncClient
from support import ADDRESSES, PATIENCE, FakeMember, call, holder, new_name, outcomes, wait_for


class Run(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        asyncio.get_running_loop().slow_callback_duration = PATIENCE
        self.client, self.name = AsyncClient(ADDRESSES), new_name()
        self.started, self.events = asyncio.Queue(), []

    async def forever(self, grant):
        self.started.put_nowait(grant)
        try:
            await asyncio.sleep(PATIENCE)
        except asyncio.CancelledError:
            self.events.append("cancelled")
            raise

    def faked(self, hook=lambda verb, request: None):
        member = FakeMember(hook=hook)
        self.addCleanup(member.stop)
        return AsyncClient([member.address])

    async def test_the_result_and_the_error_of_the_job(self):
        async def fails(_):
            raise KeyError

        self.assertEqual(await self.client.run(self.name, lambda _: asyncio.sleep(0, "result")), "result")
        with self.assertRaises(KeyError):
            await self.client.run(self.name, fails)
        with self.assertRaisesRegex(TypeError, "async function"):
            await self.client.run(self.name, lambda _: None)
        wait_for(lambda: outcomes(self.name) == ["succeeded", "failed", "failed"])

    async def test_jobs_leave_the_default_executor_free(self):
        loop = asyncio.get_running_loop()
        loop.set_default_executor(ThreadPoolExecutor(1))
        async with asyncio.timeout(PATIENCE), asyncio.TaskGroup() as group:
            tasks = [group.create_task(self.client.run(f"{self.name}/{i}", self.forever)) for i in range(8)]
            for _ in tasks:
                await self.started.get()
            await loop.getaddrinfo("127.0.0.1", 80)
            for task in tasks:
                task.cancel()
        self.assertEqual(self.events, ["cancelled"] * 8)

    async def test_cancelling_the_task_releases_after_the_cleanup(self):
        async def job(grant):
            try:
                await self.forever(grant)
            finally:
                await asyncio.sleep(0.2)
                self.events.append(holder(self.name) == grant.owner)

        task = asyncio.create_task(self.client.run(self.name, job))
        await self.started.get()
        task.cancel()
        with self.assertRaises(asyncio.CancelledError):
            await task
        self.assertEqual(self.events, ["cancelled", True])
        self.assertFalse(holder(self.name))
        wait_for(lambda: outcomes(self.name) == ["interrupted"])

    async def test_cancelling_a_waiter_leaves_the_queue(self):
        grant = await self.client.acquire(self.name, "another", 60_000)
        with self.assertRaisesRegex(RefusedError, "held"):
            await self.client.run(self.name, self.forever, wait=False)
        task = asyncio.create_task(self.client.run(self.name, self.forever))
        await asyncio.to_thread(wait_for, lambda: call("Waiters", name=self.name)["waiting"])
        task.cancel()
        with self.assertRaises(asyncio.CancelledError):
            await task
        wait_for(lambda: not call("Waiters", name=self.name)["waiting"])
        self.assertTrue(await self.client.renew(self.name, grant.owner, grant.token, 60_000))

    async def test_a_loss_cancels_the_job_and_not_its_task(self):
        async def job(grant):
            await self.client.release(self.name, grant.owner, grant.token)
            await self.forever(grant)

        with self.assertLogs("raftlease", "ERROR"), self.assertRaisesRegex(RefusedError, "lost"):
            await self.client.run(self.name, job, ttl_ms=3_000)
        self.assertEqual((self.events, asyncio.current_task().cancelling()), (["cancelled"], 0))

    async def test_a_loss_cancels_an_inner_run(self):
        inner_name = new_name()

        async def outer(grant):
            async def inner(inner_grant):
                await self.client.release(self.name, grant.owner, grant.token)
                await self.forever(inner_grant)

            await self.client.run(inner_name, inner, ttl_ms=600_000)

        with self.assertLogs("raftlease", "ERROR"), self.assertRaisesRegex(RefusedError, "lost"):
            await self.client.run(self.name, outer, ttl_ms=3_000)
        self.assertEqual(self.events, ["cancelled"])
        wait_for(lambda: not holder(inner_name))

    async def test_a_job_takes_no_step_after_a_freeze(self):
        async def job(_):
            self.enterContext(mock.patch("time.time", lambda now=time.time: now() + 3_600))
            await asyncio.sleep(0)
            self.events.append("step")

        with self.assertLogs("raftlease", "ERROR"), self.assertRaisesRegex(RefusedError, "expired"):
            await self.faked().run(self.name, job)
        self.assertEqual(self.events, [])

    async def test_a_handover_cancels_the_job(self):
        client = self.faked(lambda verb, _: verb == "Renew" and (200, {"wantedBy": "another"}))
        with self.assertRaisesRegex(NotDoneError, "handover"):
            await client.run(self.name, self.forever, ttl_ms=3_000)
        self.assertEqual(self.events, ["cancelled"])

    async def test_renewals_continue_while_the_loop_is_blocked(self):
        async def job(grant):
            time.sleep(grant.ttl_ms * 1.5 / 1000)
            return holder(self.name) == grant.owner

        self.assertTrue(await self.client.run(self.name, job, ttl_ms=3_000))

    async def test_once(self):
        async def job(grant):
            self.events.append(grant.token)

        slot = datetime.now(UTC)
        ran = await asyncio.gather(*(self.client.once(self.name, slot, job) for _ in range(4)))
        self.assertEqual((sorted(ran), len(self.events)), ([False, False, False, True], 1))
