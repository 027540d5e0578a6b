"""Runs a coroutine in the caller's task while another thread holds its lease."""

from __future__ import annotations

import asyncio
import contextlib
import threading
from collections.abc import Awaitable, Callable, Generator
from typing import Any, Generic, TypeVar, cast

from . import Grant, Signal
from .errors import RefusedError

T = TypeVar("T")
R = TypeVar("R")


def call_in_thread(name: str, call: Callable[[], R]) -> asyncio.Future[R]:
    """Starts call in a new thread. Cancelling the future does not stop it."""
    loop = asyncio.get_running_loop()
    future: asyncio.Future[R] = loop.create_future()

    def settle(setter: Callable[[Any], None], value: object) -> None:
        if not future.done():
            setter(value)

    def work() -> None:
        try:
            _call_soon(loop, settle, future.set_result, call())
        except Exception as error:
            _call_soon(loop, settle, future.set_exception, error)

    threading.Thread(target=work, name=f"lease {name}", daemon=True).start()
    return future


def _call_soon(loop: asyncio.AbstractEventLoop, callback: Callable[..., object], *args: object) -> None:
    with contextlib.suppress(RuntimeError):  # the loop is closed
        loop.call_soon_threadsafe(callback, *args)


class _JobFailed(Exception):
    """Tells the holding thread the outcome. The job's own exception stays in its task."""


class AsyncJob(Generic[T]):
    """One run of an async job. hold runs in the holding thread, and all other methods in the event loop."""

    result: T

    def __init__(self, job: Callable[[Grant], Awaitable[T]]) -> None:
        task = asyncio.current_task()
        if task is None:
            raise RuntimeError("a job must be awaited in an asyncio task")
        self.stop = threading.Event()
        self._job, self._task, self._loop = job, task, task.get_loop()
        self._granted: asyncio.Future[tuple[Signal, Grant]] = self._loop.create_future()
        self._ended = threading.Event()
        self._running = False
        self._succeeded = False
        self._interrupted = False  # this object has cancelled the task

    def hold(self, signal: Signal, grant: Grant) -> None:
        """Is the job of the blocking client. It returns only after the coroutine has ended, so the release cannot come earlier."""
        signal._on_set = lambda: _call_soon(self._loop, self._interrupt)
        _call_soon(self._loop, self._granted.set_result, (signal, grant))
        while not self._ended.wait(1) and not self._loop.is_closed():
            pass
        if not self._succeeded:
            raise _JobFailed

    async def run(self, name: str, call: Callable[[], R]) -> R:
        """Runs call, which passes hold to the blocking client, and awaits the job when hold is called."""
        holder = call_in_thread(name, call)
        holder.add_done_callback(lambda _: holder.exception())  # a second cancellation leaves it unread
        try:
            first: set[asyncio.Future[Any]] = {holder, self._granted}
            await asyncio.wait(first, return_when=asyncio.FIRST_COMPLETED)
            if self._granted.done():
                await self._await_job(*self._granted.result())
            self._ended.set()
            await asyncio.wait([holder])
        except GeneratorExit:  # the task is being destroyed and cannot wait
            self.stop.set()
            self._ended.set()
            raise
        except BaseException as error:
            failed = isinstance(error, Exception)
            if not failed:
                self.stop.set()
            self._ended.set()
            await asyncio.wait([holder])
            lost = holder.exception()
            if failed and isinstance(lost, RefusedError) and lost is not error:
                raise lost from error
            raise
        return holder.result()

    async def _await_job(self, signal: Signal, grant: Grant) -> None:
        earlier_requests = self._task.cancelling()
        self._running = True
        try:
            # After a freeze, the job would take a step before any thread has noticed the loss. Reading the signal
            # checks the clock, and lets a due renewal finish if the previous step has held the interpreter lock.
            self.result = await _Checked(self._call_job(grant), lambda: signal.is_set() and self._interrupt())
            self._succeeded = True
        except asyncio.CancelledError:
            # As in asyncio.timeout, a cancellation from outside takes precedence.
            if self._interrupted and self._task.cancelling() - 1 <= earlier_requests:
                raise signal.reason or _JobFailed() from None
            raise
        finally:
            self._running = False
            if self._interrupted:
                self._task.uncancel()

    async def _call_job(self, grant: Grant) -> T:
        awaitable = self._job(grant)
        if not isinstance(awaitable, Awaitable):
            raise TypeError(f"job returned {awaitable!r}; pass an async function that is not a generator, or use raftlease.Client")
        return await awaitable

    def _interrupt(self) -> bool:
        """Cancels the job once, and reports whether it has just done so."""
        if not self._running or self._interrupted:
            return False
        self._interrupted = True
        return self._task.cancel()


class _Checked(Generic[T]):
    """Awaits a job, and calls cancel_now before each of its steps. That reports whether it has cancelled the task."""

    def __init__(self, job: Awaitable[T], cancel_now: Callable[[], bool]) -> None:
        self._job, self._cancel_now = job, cancel_now

    def __await__(self) -> Generator[Any, None, T]:
        steps = self._job.__await__()
        error: BaseException | None = None
        while True:
            if self._cancel_now():
                error = yield from _suspend(None)  # the task delivers the cancellation
            try:
                waiting_for = steps.send(None) if error is None else steps.throw(error)
            except StopIteration as end:
                return cast(T, end.value)
            error = yield from _suspend(waiting_for)


def _suspend(waiting_for: object) -> Generator[Any, None, BaseException | None]:
    """Yields to the task, and returns the exception with which the task resumes, if any."""
    try:
        yield waiting_for
    except BaseException as error:
        return error
    return None
