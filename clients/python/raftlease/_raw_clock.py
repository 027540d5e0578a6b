"""A clock that a time daemon cannot slow down. chrony changes the rate of all other clocks and timers by up to a twelfth."""

import sys
import time


def raw_time() -> float:
    """Returns CLOCK_MONOTONIC_RAW plus the length of all suspends, in seconds, or time.monotonic() without that clock."""
    if sys.platform == "linux":
        try:
            # The subtracted clock is read between the other two, so the sum is a moment within this call.
            raw = time.clock_gettime(time.CLOCK_MONOTONIC_RAW)
            return raw - time.clock_gettime(time.CLOCK_MONOTONIC) + time.clock_gettime(time.CLOCK_BOOTTIME)
        except (AttributeError, OSError):
            pass  # the interpreter was built without these clocks, or a sandbox denies them
    return time.monotonic()


def timer_delay(left_ms: float) -> float:
    """Returns a delay that ends within left_ms even on a slowed timer. The caller then waits again for what is left."""
    return left_ms * 7 / 8 if left_ms > 1 else left_ms
