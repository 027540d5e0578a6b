/**
 * Chooses the IP address that a client calls next.
 *
 * Each address of a name is tried separately. A name keeps its last known addresses while DNS fails. They may
 * belong to another service by then, which the client detects by the cluster ID in each response.
 */
import dns from "node:dns";
import type { RequestOptions } from "node:http";
import { isIP } from "node:net";
import { NotDoneError } from "./errors.js";

/** The age at which a call repeats a lookup, normally and after a failed attempt. */
const refreshMs = 20_000;
const refreshAfterFailureMs = 250;

/** How long a lookup may delay calls if an address is already known. */
const lookupWaitMs = 250;

export interface Endpoint {
  /** The configured "host:port". It remains the Host header and the default TLS server name. */
  host: string;
  ip: string;
  /** Identifies the endpoint, also in messages. */
  label: string;
}

/** The options of node:http that affect a lookup. A client's TLS options may have them. */
type LookupOptions = Pick<RequestOptions, "lookup" | "family">;

/** One configured address. */
class Name {
  endpoints: Endpoint[] = [];
  problem = "no response from the name server";
  started = -Infinity;
  pending: Promise<void> | undefined;
  /** The name itself, for a caller that resolves it. */
  readonly unresolved: Endpoint;
  readonly numeric: boolean;

  constructor(readonly host: string) {
    const hostname = new URL(`http://${host}`).hostname.replace(/^\[|\]$/g, "");
    this.unresolved = { host, ip: hostname, label: host };
    this.numeric = isIP(hostname) !== 0;
    if (this.numeric) this.endpoints = [this.unresolved];
  }

  refresh(maxAgeMs: number, options: () => LookupOptions | undefined): void {
    if (this.numeric || this.pending || performance.now() - this.started < maxAgeMs) return;
    this.started = performance.now();
    this.pending = lookUp(this.unresolved.ip, options() ?? {}).then(
      (ips) => {
        // The order stays, so that round-robin DNS does not move the client away from a working member.
        const known = this.endpoints.map(({ ip }) => ip).filter((ip) => ips.includes(ip));
        this.endpoints = [...new Set([...known, ...ips])].map((ip) => ({ host: this.host, ip, label: `${this.host} (${ip})` }));
        this.pending = undefined;
      },
      (error: Error) => {
        this.problem = error.message;
        this.pending = undefined;
      },
    );
  }
}

function lookUp(hostname: string, { lookup = dns.lookup, family }: LookupOptions): Promise<string[]> {
  return new Promise((resolve, reject) => {
    lookup(hostname, { all: true, family }, (error, found) => {
      if (error || found.length === 0) reject(error ?? new Error("the name has no addresses"));
      else resolve(typeof found === "string" ? [found] : found.map(({ address }) => address));
    });
  });
}

/** The endpoints of a client. */
export class Addresses {
  readonly #names: Name[];
  readonly #options: () => LookupOptions | undefined;
  #failedAt = new Map<string, number>(); // by label: the number of its last failure
  #failures = 0;

  constructor(addresses: string[], options: () => LookupOptions | undefined) {
    this.#names = [...new Set(addresses)].map((address) => new Name(address));
    this.#options = options;
  }

  get length(): number {
    return this.#names.reduce((sum, name) => sum + name.endpoints.length, 0);
  }

  /** Returns the endpoint that has gone longest without a failure. Rejects with a NotDoneError if no name resolves in time. */
  async choose(timeoutMs: number, retrying: boolean, signal?: AbortSignal): Promise<Endpoint> {
    const began = performance.now();
    const maxAgeMs = retrying || this.length === 0 ? refreshAfterFailureMs : refreshMs;
    for (const name of this.#names) name.refresh(maxAgeMs, this.#options);
    for (;;) {
      const resolving = this.#names.filter((name) => name.pending);
      const lastStart = Math.max(...resolving.map((name) => name.started));
      const until = this.length === 0 ? began + timeoutMs : Math.min(lastStart + lookupWaitMs, began + timeoutMs / 10);
      if (resolving.length === 0 || signal?.aborted || performance.now() >= until) break;
      await waitForAny(resolving.map((name) => name.pending), until - performance.now(), signal);
    }
    const [first] = this.#inOrder();
    if (!first) throw new NotDoneError(this.#names.map((name) => `${name.host}: ${name.problem}`).join("; "), {});
    return first;
  }

  /** Makes all other endpoints go before one that has failed. */
  demote(endpoint: Endpoint): void {
    this.#failedAt = new Map(this.#inOrder().map(({ label }) => [label, this.#failedAt.get(label) ?? 0]));
    this.#failures++;
    this.#failedAt.set(endpoint.label, this.#failures);
  }

  /** Returns all endpoints and then the names themselves, because a blocked event loop learns of no changed address. */
  withFallbacks(): Endpoint[] {
    return [...this.#inOrder(), ...this.#names.filter((name) => !name.numeric).map((name) => name.unresolved)];
  }

  #inOrder(): Endpoint[] {
    const rank = ({ label }: Endpoint): number => this.#failedAt.get(label) ?? 0;
    return this.#names.flatMap((name) => name.endpoints).sort((a, b) => rank(a) - rank(b));
  }
}

/** Resolves when one of the lookups ends, the time is up or signal aborts. */
function waitForAny(lookups: (Promise<void> | undefined)[], timeoutMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", end);
      resolve();
    };
    const timer = setTimeout(end, Math.min(timeoutMs, 60_000));
    signal?.addEventListener("abort", end);
    void Promise.race(lookups).then(end);
  });
}
