"""The client in a worker process, which pickles its errors and may end a task with an exception from a signal handler."""

import itertools
import multiprocessing
import pickle
import sys
import threading
import unittest
from concurrent.futures import ProcessPoolExecutor
from types import FrameType

import raftlease
from raftlease import Client, LeaseError, NotDoneError, PerhapsDoneError, RefusedError
from support import ADDRESSES, PATIENCE, FakeMember, new_name, wait_for


class BusyError(RefusedError):
    def __init__(self, message: str) -> None:
        super().__init__(message, {"code": "held"})


class TimeLimitError(Exception):
    pass


def run_task(name: str) -> str:
    return Client(ADDRESSES, timeout_ms=PATIENCE * 1000).run(name, lambda *_: "ran", ttl_ms=600_000, wait=False)


def interrupt_run(client: Client, name: str, step: int) -> bool:
    """Raises an exception at one start or end of a call that the client makes. Returns False if run has fewer steps."""
    steps, parts_of_run = itertools.count(), ("run", "_run", "_steps", "_hold")

    def interrupt(frame: FrameType, event: str, _: object) -> None:
        caller = frame.f_back
        in_run = caller is not None and caller.f_code.co_filename == raftlease.__file__ and caller.f_code.co_name in parts_of_run
        if in_run and event in ("call", "return") and next(steps) == step:
            raise TimeLimitError

    sys.setprofile(interrupt)
    try:
        client.run(name, lambda *_: None, ttl_ms=600_000)
    except TimeLimitError:
        return True
    finally:
        sys.setprofile(None)
    return False


class Workers(unittest.TestCase):
    def test_errors_can_be_pickled(self) -> None:
        errors = [kind("taken", {"code": "held"}) for kind in (LeaseError, NotDoneError, PerhapsDoneError, RefusedError)]
        for error in [*errors, BusyError("taken")]:
            copy = pickle.loads(pickle.dumps(error))
            self.assertEqual((type(copy), str(copy), copy.code), (type(error), "taken", "held"))

    def test_a_process_pool_survives_a_refusal(self) -> None:
        name = new_name()
        Client(ADDRESSES, timeout_ms=PATIENCE * 1000).acquire(name, "other", 600_000)
        with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
            with self.assertRaises(RefusedError) as refused:
                pool.submit(run_task, name).result()
            self.assertEqual(refused.exception.detail["owner"], "other")
            self.assertEqual(pool.submit(run_task, new_name()).result(), "ran")

    def test_a_time_limit_at_any_step_ends_the_renewals(self) -> None:
        member = FakeMember()
        self.addCleanup(member.stop)
        client, name, step = Client([member.address]), new_name(), 0
        while interrupt_run(client, name, step):
            step += 1
        self.assertGreater(step, 20)
        wait_for(lambda: all(thread.name != f"lease {name}" for thread in threading.enumerate()))
