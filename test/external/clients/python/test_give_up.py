"""A run that is stopped while its grant is on the way."""

import threading
import unittest
from typing import Any

from raftlease import Client, NotDoneError
from support import PATIENCE, FakeMember, call, holder, new_name, wait_for


class GiveUp(unittest.TestCase):
    def test_the_grant_is_ended(self) -> None:
        name, stop, returned = new_name(), threading.Event(), threading.Event()
        holders: list[str] = []

        def relay(verb: str, request: dict[str, Any]) -> tuple[int, Any]:
            body = call(verb, **request)
            if verb == "Acquire":
                holders.append(holder(name))
                stop.set()
                returned.wait(PATIENCE)
            return 200, body

        member = FakeMember(hook=relay)
        self.addCleanup(member.stop)
        self.addCleanup(returned.set)
        with self.assertRaises(NotDoneError):
            Client([member.address]).run(name, lambda *_: self.fail("the job has run"), ttl_ms=600_000, stop=stop)
        self.assertTrue(holders[0])
        wait_for(lambda: not holder(name))
