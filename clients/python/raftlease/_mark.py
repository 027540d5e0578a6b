"""The data that once stores with a lease: the set of slots that must not run again.

The Go package internal/jobstate/slotmark defines the format and the rules; clients/marks.json has test vectors.
Times are nanoseconds since the start of the year 1 in UTC.
"""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

from .errors import RefusedError

SECOND = 10**9

_YEAR_1 = datetime(1, 1, 1, tzinfo=UTC)
_PREFIX = "raftlease-once/1 "
_TIME = re.compile(r"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:[.,](\d+))?(Z|[+-]\d\d:\d\d)", re.ASCII)
_BOUND_DIGITS = 21
_MAX_GAPS, _RECENT_GAPS = 6, 4
_MAX_WIDTH = 2**63 - 1  # Go compares the widths of gaps as a time.Duration, which saturates


class Gap(NamedTuple):
    """An open interval in which no slot was marked."""

    start: int
    end: int


class Mark(NamedTuple):
    """Every time up to latest, except those inside a gap. The least recently changed gap comes first."""

    latest: int = 0
    gaps: tuple[Gap, ...] = ()

    def encode(self) -> bytes:
        bounds = "".join(f"{bound:0{_BOUND_DIGITS}}" for gap in self.gaps for bound in gap)
        return f"{_PREFIX}{_whole_seconds(self.latest)}.{self.latest % SECOND:09}{bounds}Z".encode()

    def is_open(self, slot: int, now: int) -> bool:
        """Reports whether slot may run. A later slot supersedes it, unless that slot is still in the future."""
        gap = self._gap_around(slot)
        return slot > self.latest or (gap is not None and gap.end > now)

    def add(self, slot: int) -> Mark:
        """Returns the mark with an open slot added."""
        latest, gaps = self.latest, list(self.gaps)
        around = self._gap_around(slot)
        if around is None:
            gaps.append(Gap(latest, slot))
            latest = slot
        else:
            gaps.remove(around)
            gaps += [Gap(slot, around.end), Gap(around.start, slot)]
        while len(gaps) > _MAX_GAPS:
            gaps.remove(min(gaps[:-_RECENT_GAPS], key=lambda gap: min(gap.end - gap.start, _MAX_WIDTH)))
        return Mark(latest, tuple(gaps))

    def why_skipped(self, slot: int, now: int) -> str | None:
        """Explains why a slot that is not open did not run in its turn. None means that it simply has run."""
        gap = self._gap_around(slot)
        if gap is not None:
            return f"slot {format_time(slot)} never ran: the later slot {format_time(gap.end)} ran first"
        if self.gaps and self.gaps[-1].end < slot:
            return f"slot {format_time(slot)} ran ahead of its time and does not run again; check the clocks of all replicas"
        ran = slot == self.latest or any(slot in gap for gap in self.gaps)
        if not ran and self.latest > now:
            return (
                f"slot {format_time(slot)} does not run because the future slot {format_time(self.latest)} has run; "
                "check the clocks of all replicas, and if this replica's clock is correct, clear the lease's data"
            )
        return None

    def _gap_around(self, time: int) -> Gap | None:
        return next((gap for gap in self.gaps if gap.start < time < gap.end), None)


def parse_mark(data: bytes) -> Mark:
    """Decodes the data of a lease. Raises a RefusedError with the code "invalid" if it is not a mark."""
    if not data:
        return Mark()
    text = data.decode(errors="replace")
    latest = parse_time(text.removeprefix(_PREFIX)) if text.startswith(_PREFIX) else None
    if latest is None:
        allowed = "data written by once; store other data under a different lease name"
        fault = {"field": "data", "value": repr(text[:60]), "allowed": allowed}
        raise RefusedError(f"the lease's data is {fault['value']}, want {allowed}", {"code": "invalid", "faults": [fault]})
    # The bounds follow the nine digits of the fraction.
    digits = re.search(r"[.,]\d{9}(\d*)", text)
    pairs = re.findall(rf"(\d{{{_BOUND_DIGITS}}})" * 2, digits[1] if digits else "")
    return Mark(latest, tuple(Gap(int(start), int(end)) for start, end in pairs))


def parse_time(text: str) -> int | None:
    """Reads a time in RFC 3339, or returns None."""
    match = _TIME.fullmatch(text)
    if match is None:
        return None
    try:
        return from_datetime(datetime.fromisoformat(match[1] + match[3])) + int((match[2] or "")[:9].ljust(9, "0"))
    except ValueError:
        return None


def from_datetime(time: datetime) -> int:
    return (time - _YEAR_1) // timedelta(microseconds=1) * 1000


def format_time(time: int) -> str:
    fraction = f".{time % SECOND:09}".rstrip("0").rstrip(".")
    return f"{_whole_seconds(time)}{fraction}Z"


def _whole_seconds(time: int) -> str:
    return (_YEAR_1 + timedelta(seconds=time // SECOND)).replace(tzinfo=None).isoformat()
