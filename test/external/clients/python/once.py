"""Usage: once.py NAME SLOT. Prints "ran" if it has run the slot."""

import os
import sys
from datetime import datetime

from raftlease import Client

_, name, slot = sys.argv
Client(os.environ["RAFTLEASE_ADDR"].split(",")).once(name, datetime.fromisoformat(slot), lambda *_: print("ran"))
