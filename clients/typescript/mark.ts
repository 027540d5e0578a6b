/**
 * The data that once stores with a lease: the set of slots that must not run again.
 *
 * The Go package internal/jobstate/slotmark defines the format and the rules; clients/marks.json has test vectors.
 * Times are nanoseconds since the start of the year 1 in UTC.
 */
import { RefusedError } from "./errors.js";

export const second = 1_000_000_000n;

const year1Ms = Date.parse("0001-01-01T00:00:00Z");
const prefix = "raftlease-once/1 ";
const boundDigits = 21;
const maxGaps = 6;
const recentGaps = 4;
const maxWidth = 2n ** 63n - 1n; // Go compares the widths of gaps as a time.Duration, which saturates

/** An open interval in which no slot was marked. */
interface Gap {
  start: bigint;
  end: bigint;
}

/** Every time up to latest, except those inside a gap. The least recently changed gap comes first. */
export class Mark {
  constructor(
    readonly latest = 0n,
    readonly gaps: readonly Gap[] = [],
  ) {}

  encode(): string {
    const bounds = this.gaps.flatMap(({ start, end }) => [start, end]).map((bound) => pad(bound, boundDigits));
    return `${prefix}${wholeSeconds(this.latest)}.${pad(this.latest % second, 9)}${bounds.join("")}Z`;
  }

  /** Reports whether slot may run. A later slot supersedes it, unless that slot is still in the future. */
  isOpen(slot: bigint, now: bigint): boolean {
    const gap = this.#gapAround(slot);
    return slot > this.latest || (gap !== undefined && gap.end > now);
  }

  /** Returns the mark with an open slot added. */
  add(slot: bigint): Mark {
    const around = this.#gapAround(slot);
    const gaps = this.gaps.filter((gap) => gap !== around);
    if (around) gaps.push({ start: slot, end: around.end }, { start: around.start, end: slot });
    else gaps.push({ start: this.latest, end: slot });
    while (gaps.length > maxGaps) {
      const narrowest = gaps.slice(0, -recentGaps).reduce((best, gap) => (width(gap) < width(best) ? gap : best));
      gaps.splice(gaps.indexOf(narrowest), 1);
    }
    return new Mark(around ? this.latest : slot, gaps);
  }

  /** Explains why a slot that is not open did not run in its turn. Undefined means that it simply has run. */
  whySkipped(slot: bigint, now: bigint): string | undefined {
    const gap = this.#gapAround(slot);
    if (gap) return `slot ${formatTime(slot)} never ran: the later slot ${formatTime(gap.end)} ran first`;
    const last = this.gaps.at(-1);
    if (last && last.end < slot) {
      return `slot ${formatTime(slot)} ran ahead of its time and does not run again; check the clocks of all replicas`;
    }
    const ran = slot === this.latest || this.gaps.some(({ start, end }) => start === slot || end === slot);
    if (ran || this.latest <= now) return undefined;
    return (
      `slot ${formatTime(slot)} does not run because the future slot ${formatTime(this.latest)} has run; ` +
      "check the clocks of all replicas, and if this replica's clock is correct, clear the lease's data"
    );
  }

  #gapAround(time: bigint): Gap | undefined {
    return this.gaps.find(({ start, end }) => start < time && time < end);
  }
}

/** Decodes the data of a lease. Throws a RefusedError with the code "invalid" if it is not a mark. */
export function parseMark(data: string): Mark {
  if (data === "") return new Mark();
  const latest = data.startsWith(prefix) ? parseTime(data.slice(prefix.length)) : undefined;
  if (latest === undefined) {
    const allowed = "data written by once; store other data under a different lease name";
    const fault = { field: "data", value: JSON.stringify(data.slice(0, 60)), allowed };
    throw new RefusedError(`the lease's data is ${fault.value}, want ${allowed}`, { code: "invalid", faults: [fault] });
  }
  const digits = /[.,]\d{9}(\d*)/.exec(data)?.[1] ?? ""; // the bounds follow the nine digits of the fraction
  const pairs = digits.match(new RegExp(`\\d{${2 * boundDigits}}`, "g")) ?? [];
  const gaps = pairs.map((pair) => ({ start: BigInt(pair.slice(0, boundDigits)), end: BigInt(pair.slice(boundDigits)) }));
  return new Mark(latest, gaps);
}

/** Reads a time in RFC 3339, or returns undefined. */
export function parseTime(text: string): bigint | undefined {
  const [, local = "", fraction = "", zone = ""] = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:[.,](\d+))?(Z|[+-]\d\d:\d\d)$/.exec(text) ?? [];
  const ms = Date.parse(local + zone);
  // Date.parse accepts days such as 30 February.
  if (Number.isNaN(ms) || !new Date(`${local}Z`).toISOString().startsWith(local)) return undefined;
  return fromEpochMs(ms) + BigInt(fraction.slice(0, 9).padEnd(9, "0"));
}

export function fromEpochMs(ms: number): bigint {
  return BigInt(Math.floor(ms) - year1Ms) * 1_000_000n;
}

export function formatTime(time: bigint): string {
  const fraction = `.${pad(time % second, 9)}`.replace(/\.?0*$/, "");
  return `${wholeSeconds(time)}${fraction}Z`;
}

function wholeSeconds(time: bigint): string {
  return new Date(year1Ms + Number(time / second) * 1000).toISOString().slice(0, 19);
}

function width({ start, end }: Gap): bigint {
  return end - start < maxWidth ? end - start : maxWidth;
}

function pad(value: bigint, digits: number): string {
  return value.toString().padStart(digits, "0");
}
