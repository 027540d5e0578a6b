/** What a member says of an error. Times are in milliseconds. */
export interface Detail {
  code?: string; // held, lost, invalid, not_found, unavailable, closed, denied, unknown_outcome
  name?: string;
  owner?: string; // held: the holder. lost: the owner of the lost grant
  token?: number; // of that owner
  remaining?: number; // held: until the store may grant the name to another
  reason?: string; // lost: expired, taken, released, broken, gone. denied: credentials
  newOwner?: string; // lost: who holds the name now, where known
  newToken?: number;
  faults?: Fault[]; // invalid, denied, or full
  starting?: { kind: string; remaining?: number }; // unavailable: a new cluster does not grant yet. Its kind is first, replacement or blocked
}

export interface Fault {
  field: string;
  value: string;
  allowed: string;
}

// A process can load both the CommonJS and the ES module build. This key lets instanceof accept the errors of either.
const kind = Symbol.for("raftlease.error");

/** One of the three below. */
export abstract class LeaseError extends Error {
  constructor(message: string, readonly detail: Detail) {
    super(message);
    this.name = new.target.name;
  }

  get code(): string | undefined {
    return this.detail.code;
  }

  /** @internal */
  static [Symbol.hasInstance](value: unknown): boolean {
    const key = Object.getOwnPropertyDescriptor(this.prototype, kind)?.value;
    return key ? Object(value)[key] === true : Function.prototype[Symbol.hasInstance].call(this, value);
  }
}

/** The cluster said no: held, lost, not_found or invalid. */
export class RefusedError extends LeaseError {}

/** Nothing was done. */
export class NotDoneError extends LeaseError {}

/** Nobody knows whether it was done. Repeat the call. */
export class PerhapsDoneError extends LeaseError {}

for (const [name, { prototype }] of Object.entries({ LeaseError, RefusedError, NotDoneError, PerhapsDoneError })) {
  const key = Symbol.for(`raftlease.${name}`);
  Object.defineProperties(prototype, { [kind]: { value: key }, [key]: { value: true } });
}
