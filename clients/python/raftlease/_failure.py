"""Explains failed requests, above all those that TLS or a plain HTTP status would report without naming the credentials."""

from __future__ import annotations

import re
import ssl


def describe_failure(error: Exception) -> str:
    """Describes why a request has no response."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"{error}; check that the credentials are those of this cluster"
    if isinstance(error, ssl.SSLError) and "_ALERT_" in str(error):
        return f"{error}; check that the credentials are those of this cluster and its current secret"
    if isinstance(error, ssl.SSLError) and re.search("WRONG_VERSION_NUMBER|RECORD_LAYER_FAILURE", str(error)):
        return f"{error}; the client has credentials, so check that the server uses TLS, and that the node has a secret"
    return str(error)


def describe_status(status: int, text: bytes) -> str:
    """Describes a response that has no message in JSON. It quotes a short line of plain text, such as a node's demand for credentials."""
    line = text.strip()
    return f"HTTP status {status}: {line.decode()}" if re.fullmatch(rb"[ -;=-z]{1,200}", line) else f"HTTP status {status}"
