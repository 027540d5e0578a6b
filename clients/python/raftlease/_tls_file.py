"""Follows the file with a client's credentials."""

from __future__ import annotations

import codecs
import logging
import os
import re
import ssl
import stat

_MAX_BYTES = 4 << 20  # as for the credentials of a node

_log = logging.getLogger("raftlease")


class TLSFile:
    """The credentials in a file from "raftlease secret --curl". The last valid ones stay in use while the file is unusable."""

    def __init__(self, path: str | os.PathLike[str]) -> None:
        self._path = os.path.abspath(os.path.expanduser(path))
        self._loaded: tuple[bytes, ssl.SSLContext, str] | None = None
        self._problem = ""
        self.load()

    def load(self) -> tuple[ssl.SSLContext, str]:
        loaded = self._loaded
        try:
            text = self._read()
            if loaded is None or text != loaded[0]:
                loaded = self._loaded = (text, *self._parse(text))
            self._problem = ""
        except (OSError, ValueError) as error:
            problem = f'tls_file {self._path}: {error}; the file must contain the output of "raftlease secret --curl"'
            if loaded is None:
                raise ValueError(problem) from error
            if problem != self._problem:
                self._problem = problem
                _log.warning("%s; the previous credentials stay in use", problem)
        return loaded[1], loaded[2]

    def _read(self) -> bytes:
        status = os.stat(self._path)
        if not stat.S_ISREG(status.st_mode):  # opening a pipe would block
            raise ValueError("it is a directory, a device or a pipe, and not a regular file")
        if status.st_size > _MAX_BYTES:
            raise ValueError(f"it is larger than the limit of {_MAX_BYTES >> 20} MiB")
        with open(self._path, "rb") as file:
            return file.read(status.st_size)

    def _parse(self, text: bytes) -> tuple[ssl.SSLContext, str]:
        if text.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):  # OpenSSL reads the key from the file itself
            raise ValueError("it is in UTF-16, as Windows PowerShell writes it; save it as UTF-8")
        for pem in re.findall(r"-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----", text.decode("latin-1")):
            certificate = ssl.PEM_cert_to_DER_cert(pem)
            if b"raftlease node" in certificate and (name := re.search(rb"[0-9a-f]{16}\.raftlease", certificate)):
                tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
                tls.load_verify_locations(cadata=certificate)
                tls.load_cert_chain(self._path, password="")  # without one, OpenSSL would ask on the terminal
                return tls, name[0].decode()
        raise ValueError("no raftlease node certificate found")
