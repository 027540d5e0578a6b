"""A job gives its grant to other processes, which cannot learn of a release."""

import copy
import pickle
import unittest

from raftlease import Client
from support import ADDRESSES, holder, new_name


class Copies(unittest.TestCase):
    def test_the_next_holder_starts_when_a_pickled_grant_has_ended(self) -> None:  # G4
        for successor in "the same client", "another client":
            with self.subTest(successor):
                client, name = Client(ADDRESSES), new_name()
                pickled = client.run(name, lambda _, grant: pickle.loads(pickle.dumps(grant)), ttl_ms=3_000)
                if successor == "another client":
                    client = Client(ADDRESSES)
                self.assertEqual(client.run(name, lambda *_, pickled=pickled: pickled.remaining()), 0)

    def test_other_copies_end_with_the_grant_and_do_not_delay_its_release(self) -> None:  # G4
        name = new_name()
        copies = Client(ADDRESSES).run(name, lambda _, grant: [grant, copy.copy(grant), copy.deepcopy(grant)], ttl_ms=600_000)
        copies.append(pickle.loads(pickle.dumps(copies[0])))
        self.assertEqual([grant.remaining() for grant in copies], [0, 0, 0, 0])
        self.assertFalse(holder(name))
