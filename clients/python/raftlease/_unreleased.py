"""Frees the grants that a client has given up but could not release.

A new leader restarts the TTL of such a grant, so after an outage its name would stay unused for that long.
"""

from __future__ import annotations

import contextlib
import functools
import threading
import time
from collections.abc import Callable
from typing import Any, NamedTuple

from ._fork import lock, new_thread
from .errors import LeaseError

_MAX_GRANTS = 10_000  # a grant that a client forgets only stays held until it expires

Send = Callable[[dict[str, Any], threading.Event | None], object]


class _Grant(NamedTuple):
    release: dict[str, Any]  # the request
    not_before: float


class UnreleasedGrants:
    """The latest such grant of each name. Safe for several threads."""

    def __init__(self) -> None:
        self._grants: dict[str, _Grant] = {}
        self._tracked: set[str] = set()  # the owners of the running jobs, except for those that the program has used by hand

    def track(self, owner: str) -> None:
        """Notes that the job of owner starts."""
        with lock:
            self._tracked.add(owner)

    def add(self, release: dict[str, Any], not_before: float = 0.0) -> None:
        """Records a tracked grant whose job has ended. Until not_before, by time.monotonic, a step that the job has abandoned may be in progress."""
        with lock:
            if release["owner"] not in self._tracked:
                return
            self._tracked.remove(release["owner"])
            if len(self._grants) >= _MAX_GRANTS:
                self._grants.clear()
            self._grants[release["name"]] = _Grant(release, not_before)

    def forget(self, name: str, owner: str) -> None:
        """Prevents the release of a grant that is released already, or that the program takes back with acquire or renew."""
        with lock:
            self._tracked.discard(owner)
            if name in self._grants and self._grants[name].release["owner"] == owner:
                del self._grants[name]

    def release_if_blocking(self, name: str, refusal: dict[str, Any], send: Send, stop: threading.Event) -> bool:
        """Releases the grant that has caused the refusal of an acquire, if it is a recorded one, and reports whether it did.

        If it is too early for that, the release follows in the background, so that the caller can join the wait queue.
        """
        with lock:
            grant = self._grants.get(name)
            if grant is None or refusal.get("code") != "held" or refusal.get("owner") != grant.release["owner"]:
                return False
        early = grant.not_before - time.monotonic()
        if early <= 0:
            return self._release(grant, send, stop)
        with contextlib.suppress(RuntimeError):  # an exiting process cannot start threads, and the grant then expires
            new_thread(functools.partial(self._release_after, early, grant, send), f"lease {name}").start()
        return False

    def _release_after(self, delay: float, grant: _Grant, send: Send) -> None:
        time.sleep(delay)
        self._release(grant, send, None)

    def _release(self, grant: _Grant, send: Send, stop: threading.Event | None) -> bool:
        if self._grants.get(grant.release["name"]) is not grant:
            return False
        try:
            send(grant.release, stop)
        except LeaseError:
            return False
        self.forget(grant.release["name"], grant.release["owner"])
        return True
