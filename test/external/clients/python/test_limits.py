"""Responses and files that would take a client's memory or time."""

import contextlib
import itertools
import os
import resource
import socket
import tempfile
import threading
import time
import unittest
from collections.abc import Iterable
from pathlib import Path

from raftlease import Client, PerhapsDoneError

OK = b"HTTP/1.1 200 OK\r\nRaftlease-Cluster: c\r\n"
DEEP = b"[" * 900 + b"]" * 900


class Limits(unittest.TestCase):
    def setUp(self) -> None:
        """Caps the memory at 500 MB more than the process has."""
        limits = resource.getrlimit(resource.RLIMIT_AS)
        with contextlib.suppress(FileNotFoundError):  # only Linux has the file
            pages = int(Path("/proc/self/statm").read_text().split()[0])
            resource.setrlimit(resource.RLIMIT_AS, (pages * resource.getpagesize() + 500_000_000, limits[1]))
        self.addCleanup(resource.setrlimit, resource.RLIMIT_AS, limits)

    def serve(self, head: bytes, rest: Iterable[bytes], pause: float) -> str:
        """Starts a server that responds to every request with head, and then with the parts of rest."""
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))

        def respond() -> None:
            while listener.fileno() >= 0:
                with contextlib.suppress(OSError), listener.accept()[0] as connection:
                    request = b""
                    while not request.endswith(b"}") and (part := connection.recv(1 << 16)):
                        request += part
                    connection.sendall(head)
                    for part in rest:
                        time.sleep(pause)
                        connection.sendall(part)

        threading.Thread(target=respond, daemon=True).start()
        return f"127.0.0.1:{listener.getsockname()[1]}"

    def test_responses(self) -> None:
        spaces, byte = itertools.repeat(b" " * (1 << 16)), itertools.repeat(b"x")
        cases: dict[str, tuple[bytes, Iterable[bytes], float]] = {
            "endless": (OK + b"\r\n", spaces, 0),
            "announced as huge": (OK + b"Content-Length: 99999999999\r\n\r\n", spaces, 0),
            "a huge chunk": (OK + b"Transfer-Encoding: chunked\r\n\r\nffffffffff\r\n", spaces, 0),
            "endless interim responses": (b"", itertools.repeat(b"HTTP/1.1 100 Continue\r\n\r\n" * 100), 0),
            "a slow body": (OK + b"\r\n", byte, 0.05),
            "a slow header": (OK + b"X-", byte, 0.05),
            "deep": (OK + b"\r\n", [b"[" * 200_000], 0),
            "a deep message": (b"HTTP/1.1 500 \r\n\r\n", [b'{"message":' + DEEP + b"}"], 0),
            "no TTL": (OK + b"\r\n", [b'{"token":1}'], 0),
        }
        for name, case in cases.items():
            with self.subTest(name):
                began = time.monotonic()
                with self.assertRaises(PerhapsDoneError):
                    Client([self.serve(*case)], timeout_ms=1_000).acquire("x", "me", 5_000)
                self.assertLess(time.monotonic() - began, 30)  # the server would go on for ever

    def test_tls_files(self) -> None:
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (directory / "huge").touch()
        os.truncate(directory / "huge", 4 << 30)
        os.mkfifo(directory / "pipe")
        (directory / "utf16").write_text("-----BEGIN CERTIFICATE-----", "utf-16")
        (directory / "unended").write_text("-----BEGIN CERTIFICATE-----\n" * 140_000)
        causes = {"huge": "limit of 4 MiB", "pipe": "regular file", "/dev/zero": "regular file", "utf16": "UTF-16", "unended": "no raftlease node"}
        for name, cause in causes.items():
            with self.subTest(name), self.assertRaisesRegex(ValueError, cause):
                Client(["a:7400"], tls_file=directory / name)
