"""Delivers a cancellation to an asyncio job where Task.cancel alone would not."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Generator, Iterator
from typing import Any, Generic, TypeVar, cast

T = TypeVar("T")

# The code of these functions identifies their frames. It is None if a library has replaced one with another kind of object.
_WAIT_FOR = getattr(asyncio.wait_for, "__code__", None)
_LEAVE_GROUP = getattr(asyncio.TaskGroup.__aexit__, "__code__", None)


class CheckedJob(Generic[T]):
    """Awaits a job, and calls cancel_now before each of its steps. That reports whether it has cancelled the task.

    If asyncio.wait_for swallows a cancellation while must_end returns true, the job's next await is cancelled instead.
    """

    def __init__(self, job: Awaitable[T], cancel_now: Callable[[], bool], must_end: Callable[[], bool]) -> None:
        self._job, self._cancel_now, self._must_end = job, cancel_now, must_end

    def __await__(self) -> Generator[Any, None, T]:
        steps = self._job.__await__()
        error: BaseException | None = None
        while True:
            if self._cancel_now():
                error = yield from _suspend(None)  # the task delivers the cancellation
            try:
                waiting_for = steps.send(None) if error is None else steps.throw(error)
                if _swallowed_by_wait_for(error) and self._must_end() and _cancel_at_once(waiting_for):
                    # A turn of the event loop could finish the work of the next wait_for, which would swallow this one too.
                    waiting_for = steps.throw(asyncio.CancelledError())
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


def _swallowed_by_wait_for(error: BaseException | None) -> bool:
    """Reports whether error is a cancellation that asyncio.wait_for has dropped, as Python 3.11's does if its work is done.

    The traceback starts at the outermost frame that error has reached, so a cancellation that the job has seen does not count.
    """
    if not isinstance(error, asyncio.CancelledError) or error.__traceback__ is None:
        return False
    frame = error.__traceback__.tb_frame
    if frame.f_code is not _WAIT_FOR:
        return False
    work = frame.f_locals.get("fut")
    return asyncio.isfuture(work) and work.done() and not work.cancelled()


def _cancel_at_once(waiting_for: asyncio.Future[Any] | None) -> bool:
    """Cancels what a job waits for, and reports whether that has ended. A task ends later, and then wakes the job itself."""
    return waiting_for is None or (waiting_for.cancel() and waiting_for.done())


def group_tasks(coroutine: object) -> Iterator[asyncio.Task[Any]]:
    """Yields the tasks of the TaskGroup that coroutine is leaving, and those of their groups.

    A group cancels its tasks only once, however often it is cancelled itself. It has no public list of them.
    """
    while (frame := getattr(coroutine, "cr_frame", None)) is not None:
        if frame.f_code is _LEAVE_GROUP:
            for task in getattr(frame.f_locals.get("self"), "_tasks", ()):
                yield task
                yield from group_tasks(task.get_coro())
        coroutine = getattr(coroutine, "cr_await", None)
