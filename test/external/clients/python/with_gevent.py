"""Runs test_fork.py with greenlets. With the argument "late", raftlease is imported before gevent patches threading."""

import importlib
import sys

from gevent import monkey

if sys.argv[1] == "late":
    importlib.import_module("raftlease")
monkey.patch_all()
importlib.import_module("unittest").main("test_fork", argv=sys.argv[:1])
