"""Chooses the IP address that a client calls next.

Each address of a name is tried separately. A name keeps its last known addresses while DNS fails. They may
belong to another service by then, which the client detects by the cluster ID in each response.
"""

from __future__ import annotations

import os
import socket
import sys
import threading
import time
from typing import Any, NamedTuple

from ._fork import lock, new_thread
from .errors import NotDoneError

# In seconds: the age at which a call repeats a lookup, normally and after a failed attempt.
_REFRESH, _REFRESH_AFTER_FAILURE = 20.0, 0.25

# In seconds: how long a lookup may delay calls if an address is already known.
_LOOKUP_WAIT = 0.25


class Endpoint(NamedTuple):
    address: str  # as configured
    family: socket.AddressFamily
    sockaddr: tuple[Any, ...]

    def __str__(self) -> str:
        ip = self.sockaddr[0]
        return self.address if ip in self.address else f"{self.address} ({ip})"


class _Name:
    """One configured address. Lookups run in a thread, because getaddrinfo has no timeout."""

    def __init__(self, address: str) -> None:
        host, _, port = address.rpartition(":")
        self.address, self._host, self._port = address, host.strip("[]"), int(port)
        self.endpoints: list[Endpoint] = []
        self.problem = "no response from the name server"
        self.started = float("-inf")
        self._resolving_in = 0  # a process ID, because the thread does not survive a fork
        self._numeric = self._resolve(socket.AI_NUMERICHOST) if _is_ip(self._host) else False

    def resolving(self) -> bool:
        return self._resolving_in == os.getpid()

    def refresh(self, max_age: float) -> None:
        if sys.is_finalizing():  # Python 3.11 would wait for ever for the start of a thread
            return
        with lock:
            if self._numeric or self.resolving() or time.monotonic() - self.started < max_age:
                return
            self.started, self._resolving_in = time.monotonic(), os.getpid()
        try:
            new_thread(self._resolve, f"resolve {self._host}").start()
        except RuntimeError:  # an atexit handler cannot start threads
            if not self.endpoints:
                self._resolve()
            self._resolving_in = 0

    def _resolve(self, flags: int = 0) -> bool:
        try:
            results = socket.getaddrinfo(self._host, self._port, 0, socket.SOCK_STREAM, 0, flags)
            found = [Endpoint(self.address, family, sockaddr) for family, _, _, _, sockaddr in results]
            # The order stays, so that round-robin DNS does not move the client away from a working member.
            self.endpoints = list(dict.fromkeys([known for known in self.endpoints if known in found] + found))
            return True
        except (OSError, UnicodeError) as error:
            self.problem = str(error)
            return False
        finally:
            self._resolving_in = 0


class Addresses:
    """The endpoints of a client. Safe for several threads."""

    def __init__(self, addresses: list[str]) -> None:
        self._names = [_Name(address) for address in dict.fromkeys(addresses)]
        self._failed_at: dict[Endpoint, int] = {}  # the number of its last failure
        self._failures = 0

    def __len__(self) -> int:
        return len(self._endpoints())

    def choose(self, timeout_ms: float, retrying: bool, stop: threading.Event | None) -> Endpoint:
        """Returns the endpoint that has gone longest without a failure. Raises NotDoneError if no name resolves in time."""
        began = time.monotonic()
        for name in self._names:
            name.refresh(_REFRESH_AFTER_FAILURE if retrying or not self._endpoints() else _REFRESH)
        while not (stop is not None and stop.is_set()) and time.monotonic() < self._wait_until(began, timeout_ms / 1000):
            time.sleep(0.002)
        endpoints = self._endpoints()
        if not endpoints:
            raise NotDoneError("; ".join(f"{name.address}: {name.problem}" for name in self._names), {})
        return min(endpoints, key=lambda endpoint: self._failed_at.get(endpoint, 0))

    def demote(self, endpoint: Endpoint) -> None:
        """Makes all other endpoints go before one that has failed."""
        with lock:
            self._failures += 1
            self._failed_at = {known: self._failed_at.get(known, 0) for known in self._endpoints()} | {endpoint: self._failures}

    def _endpoints(self) -> list[Endpoint]:
        return [endpoint for name in self._names for endpoint in name.endpoints]

    def _wait_until(self, began: float, timeout: float) -> float:
        starts = [name.started for name in self._names if name.resolving()]
        if not starts:
            return began
        if not self._endpoints():
            return began + timeout
        return min(max(starts) + _LOOKUP_WAIT, began + timeout / 10)


def _is_ip(host: str) -> bool:
    return ":" in host or host.replace(".", "").isdigit()
