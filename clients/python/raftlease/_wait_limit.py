"""Ends the wait for a lease after wait_ms, without affecting the job."""

from __future__ import annotations

import math
import threading
import time

_MIN_ATTEMPT_MS = 1_000  # a shorter attempt could fail although its member is only distant or busy


class WaitLimit(threading.Event):
    """Reads as set if the caller's stop event is, or after the time end, by time.monotonic.

    retries is false for a call that gives up at the first error.
    """

    def __init__(self, stop: threading.Event, end: float, retries: bool) -> None:
        super().__init__()
        self.stop, self.end, self.retries = stop, end, retries

    def left_ms(self) -> float:
        return max(self.end - time.monotonic(), 0) * 1000

    def is_over(self) -> bool:
        return time.monotonic() >= self.end

    def is_set(self) -> bool:
        return self.stop.is_set() or self.is_over()

    def pause(self, seconds: float) -> None:
        """Sleeps, but not beyond the end of the wait."""
        self.stop.wait(min(seconds, self.left_ms() / 1000))


def start_wait(wait: bool, wait_ms: float | None, stop: threading.Event | None) -> WaitLimit:
    """Returns the limit for these arguments of run. A wait_ms of 0 or less allows a single attempt."""
    if wait and wait is not True:
        raise TypeError(f"invalid wait {wait!r}: must be True or False; to limit the wait, pass wait_ms")
    if wait_ms is None:
        wait_ms = math.inf
    retries = bool(wait) and wait_ms > 0
    end = time.monotonic() + wait_ms / 1000 if retries else math.inf
    return WaitLimit(stop or threading.Event(), end, retries)


def attempt_limit_ms(stop: threading.Event | None) -> float:
    """Returns how long one member may take to respond. If it hangs, a part of a limited wait remains for another."""
    if not isinstance(stop, WaitLimit):
        return math.inf
    left = stop.left_ms()
    return max(left / 2, min(left, _MIN_ATTEMPT_MS), 1)
