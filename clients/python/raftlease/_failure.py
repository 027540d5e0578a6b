"""Explains failed requests, above all those that TLS or a plain HTTP status would report without naming the credentials."""

from __future__ import annotations

import re
import ssl
from http import HTTPStatus
from typing import Any

from .errors import LeaseError, NotDoneError

_NO_TLS = "WRONG_VERSION_NUMBER|RECORD_LAYER_FAILURE"

# A server sends these alerts in the handshake, so it has not read the request.
_REJECTING_ALERT = r"_ALERT_\w*(CERTIFICATE|UNKNOWN_CA|UNRECOGNIZED_NAME|DECRYPT_ERROR|ACCESS_DENIED)"


class CredentialsRejected(NotDoneError):
    """The credentials of the client and those of one server do not fit."""

    def __init__(self, message: str, detail: dict[str, Any] | None = None) -> None:
        super().__init__(message, {**(detail or {}), "code": "denied", "reason": "credentials"})


def is_rejection(error: LeaseError) -> bool:
    """Reports whether a call or an attempt has failed because of the credentials."""
    return error.detail.get("reason") == "credentials"


def is_routine_wait(error: LeaseError) -> bool:
    """Reports whether error needs no warning: another owner holds the lease, or a new cluster does not grant yet."""
    starting = error.detail.get("starting")
    return error.code == "held" or (isinstance(starting, dict) and starting.get("kind") == "first")


class Rejections:
    """Decides whether a call should give up because of its credentials.

    One server that rejects them may only be misconfigured, or have taken a member's address. So a call gives up when it has
    tried every address, and no member has accepted them.
    """

    def __init__(self) -> None:
        self._rejection: LeaseError | None = None
        self._accepted = False

    def add(self, error: LeaseError, tried_all: bool) -> LeaseError | None:
        """Notes a failed attempt. Returns a rejection if the call should end with it."""
        if is_rejection(error):
            self._rejection = error
        elif error.code is not None:
            self._accepted = True
        return self._rejection if tried_all and not self._accepted else None


def rejects_credentials(error: Exception, sent: bool) -> bool:
    """Reports whether a handshake has failed because of the credentials of either side."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return True
    # A node reports an internal error if the server name is that of another secret.
    pattern = _REJECTING_ALERT if sent else f"{_REJECTING_ALERT}|{_NO_TLS}|_ALERT_INTERNAL_ERROR"
    return isinstance(error, ssl.SSLError) and re.search(pattern, str(error)) is not None


def demands_credentials(status: int, reason: object) -> bool:
    """Reports whether a response is that of a node or a proxy to an unauthenticated caller, and not of an access rule."""
    return status == HTTPStatus.UNAUTHORIZED or reason == "credentials"


def describe_failure(error: Exception) -> str:
    """Describes why a request has no response."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"{error}; check that the credentials are those of this cluster"
    if isinstance(error, ssl.SSLError) and "_ALERT_" in str(error):
        return f"{error}; check that the credentials are those of this cluster and its current secret"
    if isinstance(error, ssl.SSLError) and re.search(_NO_TLS, str(error)):
        return f"{error}; the client has credentials, so check that the server uses TLS, and that the node has a secret"
    return str(error)


def describe_status(status: int, text: bytes) -> str:
    """Describes a response that has no message in JSON. It quotes a short line of plain text, such as a node's demand for credentials."""
    line = text.strip()
    return f"HTTP status {status}: {line.decode()}" if re.fullmatch(rb"[ -;=-z]{1,200}", line) else f"HTTP status {status}"
