"""Leases with fencing tokens from a raftlease cluster, over HTTP/JSON.

Every call may be repeated after every error. Times are in milliseconds.
"""

from __future__ import annotations

import contextlib
import http.client
import inspect
import json
import os
import random
import re
import selectors
import socket
import ssl
import threading
import time
import uuid
from typing import Any, Callable, TypeVar

from .errors import LeaseError, NotDoneError, PerhapsDoneError, RefusedError

__all__ = ["Client", "Grant", "LeaseError", "NotDoneError", "PerhapsDoneError", "RefusedError", "Signal"]
__version__ = "0.1.0"

T = TypeVar("T")


class Signal(threading.Event):
    """Is set when a job has to end. A RefusedError as its reason says that the lease is lost, and why."""

    reason: Exception | None = None

    def __init__(self, look: Callable[[], object] = lambda: None) -> None:
        super().__init__()
        self._look = look  # reads the clock: after a freeze the job may run before the thread that watches

    def is_set(self) -> bool:
        self._look()
        return super().is_set()

    def wait(self, timeout: float | None = None) -> bool:
        return self.is_set() or super().wait(timeout) or self.is_set()

    def abort(self, reason: Exception) -> None:
        if not super().is_set():
            self.reason = reason
            self.set()


class _Clock:
    """Counts through a suspend and a change of the time of day, rather too much than too little."""

    def __init__(self) -> None:
        self._steady, self._wall, self._most = time.monotonic(), time.time(), 0.0

    def elapsed(self) -> float:
        self._most = max(self._most, time.monotonic() - self._steady, time.time() - self._wall)
        return self._most * 1000


class Grant:
    """What an owner got."""

    def __init__(self, name: str, owner: str, token: int, ttl_ms: int, clock: _Clock, parked: int = 0) -> None:
        self.name, self.owner, self.token, self.ttl_ms = name, owner, token, ttl_ms
        self._end = self._count(clock, parked)
        self._margin_ms = 0

    def __repr__(self) -> str:
        return f"Grant(name={self.name!r}, owner={self.owner!r}, token={self.token}, ttl_ms={self.ttl_ms})"

    def remaining(self) -> float:
        """For how long the holder may still act, by its own clock; 0 when the grant is over. Only run keeps it up to date."""
        clock, lasts = self._end
        return max(lasts - self._margin_ms - clock.elapsed(), 0.0)

    def _count(self, clock: _Clock, parked: int) -> tuple[_Clock, float]:
        # The clock was started before the request was sent. Those of two machines differ in their rates by up to 0.1 %.
        return clock, (min(parked, clock.elapsed()) + self.ttl_ms) * 0.999

    def _renewed(self, clock: _Clock) -> None:
        if self.remaining() > 0:  # a grant that is over stays over
            self._end = self._count(clock, 0)

    def _over(self) -> None:
        self._end = self._end[0], 0.0


class Client:
    """Asks a cluster. Safe for several threads. Each call has a connection of its own.

    addresses are those of members, as "host:port". timeout_ms is how long a call asks one member
    after the other for an answer. For a cluster with a secret tls has the certificates and the key,
    and server_name the name under which its members serve.
    """

    def __init__(self, addresses: list[str], *, timeout_ms: int = 10_000, tls: ssl.SSLContext | None = None, server_name: str = "") -> None:
        if not addresses or not all(map(_is_address, addresses)):
            raise ValueError(f'addresses {addresses!r}: want a list of one or more, such as ["10.0.0.1:7400"]')
        self._addresses = list(addresses)  # the first is asked, and goes to the end when it does not answer
        self._timeout_ms, self._tls, self._server_name = timeout_ms, tls, server_name
        self._cluster = ""  # the one that answered first; others would grant the same lease again
        self._lock = threading.Lock()  # guards _addresses and _cluster

    def acquire(self, key: str, owner: str, ttl_ms: int) -> Grant | None:
        """One try: a grant, the same one if owner has it already, or None while another owner holds the name."""
        try:
            return self._acquire(key, owner, ttl_ms, False, self._timeout_ms)
        except RefusedError as error:
            if error.code == "held":
                return None
            raise

    def renew(self, key: str, owner: str, token: int, ttl_ms: int) -> bool:
        """Makes a grant last for ttl_ms from now on. False when it is no longer the live one."""
        try:
            self._call("Renew", {"name": key, "owner": owner, "token": token, "ttl": ttl_ms}, self._timeout_ms)
            return True
        except RefusedError as error:
            if error.code == "lost":
                return False
            raise

    def release(self, key: str, owner: str, token: int) -> None:
        """Frees the name. It does nothing when the grant is no longer the live one."""
        self._call("Release", {"name": key, "owner": owner, "token": token}, self._timeout_ms)

    def run(self, name: str, job: Callable[[Signal, Grant], T], *, ttl_ms: int = 15_000, margin_ms: int = 0, wait: bool = True,
            stop: threading.Event | None = None) -> T:
        """Runs job while this process holds the lease, and returns what job does.

        ttl_ms is how long the name stays taken when this process dies. The lease is renewed, by
        another thread, until job has ended, also after its signal. That is set when stop is, when
        another owner is to have the lease, and when the lease is lost: before anybody else is granted
        it, by the clock of this process, and with a RefusedError whose code is "lost" and whose detail
        has the reason. run raises that error then, whatever job returns. The signal is also set when job
        has ended, for what job has left running. margin_ms, up to half of ttl_ms, is how much earlier than
        the lease's deadline the signal is set, for a job that needs time to stop.

        Without wait it raises a RefusedError with the code "held" while another owner holds the name.
        When stop is set before job has begun it raises a NotDoneError.
        """
        if not 0 <= margin_ms <= ttl_ms / 2:
            raise ValueError(f"margin_ms {margin_ms}: want 0 to half of ttl_ms, which is {ttl_ms}")
        owner = f"{socket.gethostname()[:60]}/{os.getpid()}/{uuid.uuid4()}"  # never used again, so no late message can meet a later grant
        grant = self._wait(name, owner, ttl_ms, margin_ms, wait, stop)
        signal, done, lock = Signal(lambda: look()), threading.Event(), threading.RLock()
        lost: list[RefusedError] = []

        def lose(message: str, detail: dict[str, Any]) -> None:
            with lock:
                if lost or done.is_set():
                    return
                lost.append(RefusedError(message, {**detail, "code": "lost"}))
                grant._over()
                signal.abort(lost[0])
                done.set()

        def look() -> float:
            left = grant.remaining()
            if left <= 0:
                lose(f'lease "{name}" is lost: expired', {"name": name, "owner": owner, "token": grant.token, "reason": "expired"})
            if stop is not None and stop.is_set():
                signal.abort(NotDoneError("stopped", {}))
            return left

        def watch() -> None:  # often, because waits stand still in a suspend
            while not done.wait(min(look(), 100) / 1000):
                pass

        def keep() -> None:
            try:
                self._keep(grant, signal, done)
            except RefusedError as error:
                lose(str(error), error.detail)

        threads = [threading.Thread(target=f, name=f"lease {name}", daemon=True) for f in (watch, keep)]
        for thread in threads:
            thread.start()
        exits = False
        try:
            if stop is not None and stop.is_set():
                raise NotDoneError(f'run "{name}": stopped before it began', {})
            result = job(signal, grant)
            if inspect.isawaitable(result) or inspect.isgenerator(result) or inspect.isasyncgen(result):
                raise TypeError(f"job returned {result!r}, which would run after the lease is released")
            return result
        except (KeyboardInterrupt, SystemExit):
            exits = True
            raise
        finally:
            look()
            with lock:
                done.set()
            signal.abort(NotDoneError("the job has ended", {}))
            for thread in threads:
                thread.join()
            grant._over()
            if not lost:
                with contextlib.suppress(LeaseError):  # the name is free after its ttl
                    self.release(name, owner, grant.token)
            elif not exits:
                raise lost[0]

    def _wait(self, name: str, owner: str, ttl_ms: int, margin_ms: int, wait: bool, stop: threading.Event | None) -> Grant:
        held, stop = False, stop or threading.Event()
        while not stop.is_set():
            try:
                # It gets in line at a member that has just answered. If that member hangs then, the delay is a ttl at most.
                grant = self._acquire(name, owner, ttl_ms, held, ttl_ms if held else self._timeout_ms, stop)
                grant._margin_ms = margin_ms
                if grant.remaining() > 0:
                    return grant
                raise PerhapsDoneError(f'acquire "{name}": the grant was over when it arrived', {})
            except LeaseError as error:
                held = error.code == "held"
                if not wait or isinstance(error, RefusedError) and not held:
                    raise
                if "faults" in error.detail:
                    stop.wait(1)  # a limit or a rule of the cluster, which says so at once
        raise NotDoneError(f'run "{name}": stopped before it began', {})

    def _keep(self, grant: Grant, signal: Signal, done: threading.Event) -> None:
        """Renews when a third of the grant is used up, or up to a fifth of that sooner, so that holders do not go in step."""
        request = {"name": grant.name, "owner": grant.owner, "token": grant.token, "ttl": grant.ttl_ms}
        third, pause = (grant.ttl_ms - grant._margin_ms) / 3, min(grant.ttl_ms / 20, 250)
        while not done.wait(max(grant.remaining() - third * random.uniform(2, 2.2), pause) / 1000):
            try:
                body, clock = self._call("Renew", request, grant.remaining(), grant.ttl_ms / 5, done)
                grant._renewed(clock)
                if wanted := body.get("wantedBy"):
                    signal.abort(NotDoneError(f'lease "{grant.name}" is to be handed over to "{wanted}"', {}))
            except LeaseError as error:
                if error.code == "lost":  # nothing else ends a lease before its deadline
                    raise

    def _acquire(self, name: str, owner: str, ttl_ms: int, wait: bool, timeout: float, stop: threading.Event | None = None) -> Grant:
        request = {"name": name, "owner": owner, "ttl": ttl_ms, "wait": wait}
        body, clock = self._call("Acquire", request, timeout, timeout if wait else 5_000, stop)
        token = body.get("token")
        if not isinstance(token, int) or not 0 < token < 2**53:
            raise PerhapsDoneError(f'acquire "{name}": an answer without a token', {})
        return Grant(name, owner, token, body["ttl"], clock, body.get("parked", 0))

    def _call(self, verb: str, request: dict[str, Any], timeout: float, attempt_timeout: float = 5_000,
              stop: threading.Event | None = None) -> tuple[dict[str, Any], _Clock]:
        """Asks one member after the other until one carries the call out or refuses it, or time is up."""
        clock, perhaps, attempt = _Clock(), False, 0
        while True:
            attempt += 1
            address, left = self._addresses[0], timeout - clock.elapsed()
            several = len(self._addresses) > 1 and attempt_timeout < timeout
            try:
                return self._send(address, verb, request, max(min(attempt_timeout, left / 2 if several else left), 1), stop)
            except LeaseError as error:
                if isinstance(error, RefusedError) or "faults" in error.detail:
                    raise
                perhaps = perhaps or isinstance(error, PerhapsDoneError)
                with self._lock:
                    if self._addresses[0] == address:
                        self._addresses = self._addresses[1:] + [address]
                pause = 0 if attempt < len(self._addresses) else min(10 * 2 ** min(attempt, 9), 250) * random.uniform(0.5, 1)
                if (stop is not None and stop.is_set()) or clock.elapsed() + pause + 10 >= timeout:
                    raise (PerhapsDoneError if perhaps else NotDoneError)(f"{verb}: {error}", error.detail) from error
                time.sleep(pause / 1000)

    def _send(self, address: str, verb: str, request: dict[str, Any], timeout: float,
              stop: threading.Event | None) -> tuple[dict[str, Any], _Clock]:
        clock, sent = _Clock(), False
        headers = {
            "Content-Type": "application/json",
            # The member answers before this client stops listening.
            "Connect-Timeout-Ms": str(int(timeout - min(timeout / 8, 100)) or 1),
        }
        if self._cluster:
            headers["Raftlease-Cluster"] = self._cluster
        connection = http.client.HTTPConnection(address, timeout=min(timeout, 5_000) / 1000)  # stop cannot end a connect or a handshake
        try:
            connection.connect()
            if self._tls is not None:
                connection.sock = self._tls.wrap_socket(connection.sock, server_hostname=self._server_name or connection.host)
            sent = True
            connection.request("POST", f"/raftlease.v1.LeaseService/{verb}", json.dumps(request, ensure_ascii=False).encode(), headers)
            with selectors.DefaultSelector() as answer:
                answer.register(connection.sock, selectors.EVENT_READ)
                while not answer.select(0.1):
                    if clock.elapsed() > timeout or (stop is not None and stop.is_set()):
                        raise TimeoutError(f"no answer within {clock.elapsed():.0f} ms")
            response = connection.getresponse()
            body = _parse(response.status, response.read(), address)
            cluster = response.getheader("Raftlease-Cluster", "")
            with self._lock:
                self._cluster = self._cluster or cluster
            if not cluster or cluster != self._cluster:
                raise PerhapsDoneError(f"{address}: the answer is not from a member of this client's cluster", {})
            return body, clock
        except (OSError, http.client.HTTPException) as error:
            raise (PerhapsDoneError if sent else NotDoneError)(f"{address}: {error}", {}) from error
        finally:
            connection.close()


def _is_address(address: str) -> bool:
    match = re.fullmatch(r"(\[\S+\]|[\w.-]+):(\d+)", address)
    return match is not None and int(match[2]) < 2**16


def _parse(status: int, text: bytes, address: str) -> dict[str, Any]:
    """Returns the body of an answer, or raises what it says."""
    try:
        body = json.loads(text)
    except ValueError:
        body = None  # not of a node, but perhaps of a proxy before it
    if status == 200 and isinstance(body, dict):
        return body
    told = body if isinstance(body, dict) else {}
    detail = told["error"] if isinstance(told.get("error"), dict) else {}
    message = f"{address}: {told.get('message', f'HTTP status {status}')}"
    code = detail.get("code")
    if code in ("unavailable", "closed", "denied"):
        raise NotDoneError(message, detail)
    if code in ("held", "lost", "invalid", "not_found"):
        raise RefusedError(message, detail)
    # A member could not read the request. Anything else may come from a proxy, or from a new owner of the address.
    if told.get("code") in ("invalid_argument", "resource_exhausted"):
        raise RefusedError(message, {"code": "invalid"})
    raise PerhapsDoneError(message, detail)
