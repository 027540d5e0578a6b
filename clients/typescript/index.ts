/**
 * Leases with fencing tokens from a raftlease cluster, over HTTP/JSON. Every call may be
 * repeated after every error.
 */
import { randomUUID } from "node:crypto";
import * as http from "node:http";
import * as https from "node:https";
import { hostname } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { types } from "node:util";
import { LeaseError, NotDoneError, PerhapsDoneError, RefusedError, type Detail } from "./errors.js";

export { LeaseError, NotDoneError, PerhapsDoneError, RefusedError, type Detail, type Fault } from "./errors.js";

export interface Options {
  /** How long a call asks one member after the other for an answer. Defaults to 10,000. */
  timeoutMs?: number;
  /** For a cluster with a secret: `ca`, `cert`, `key` and `servername`, as `node:tls` has them. */
  tls?: https.RequestOptions;
}

export interface RunOptions {
  /** How long the name stays taken when this process dies. Defaults to 15,000. */
  ttlMs?: number;
  /** How much earlier than the lease's deadline the signal aborts, for a job that needs time to stop. 0 to ttlMs / 2. */
  marginMs?: number;
  /** False: a RefusedError with the code "held" instead of waiting until the name is free. */
  wait?: boolean;
  /** Ends the wait, and the signal of the job. */
  signal?: AbortSignal;
}

/** Counts milliseconds through a suspend and a change of the time of day, rather too many than too few. */
class Clock {
  readonly #steady = performance.now();
  readonly #wall = Date.now();
  #most = 0;

  elapsed(): number {
    this.#most = Math.max(this.#most, performance.now() - this.#steady, Date.now() - this.#wall);
    return this.#most;
  }
}

/** What an owner got. */
export class Grant {
  #clock: Clock;
  #lasts: number;
  /** @internal */
  marginMs = 0;

  /** @internal The clock was started before the request was sent. */
  constructor(readonly name: string, readonly owner: string, readonly token: number, readonly ttlMs: number, clock: Clock, parked = 0) {
    this.#clock = clock;
    this.#lasts = this.#counted(parked);
  }

  /** Milliseconds for which the holder may still act, by its own clock; 0 when the grant is over. Only run keeps it up to date. */
  remaining(): number {
    return Math.max(this.#lasts - this.marginMs - this.#clock.elapsed(), 0);
  }

  /** @internal Clocks of two machines differ in their rates by up to 0.1 %. */
  #counted(parked: number): number {
    return (Math.min(parked, this.#clock.elapsed()) + this.ttlMs) * 0.999;
  }

  /** @internal A grant that is over stays over. */
  renewed(clock: Clock): void {
    if (this.remaining() > 0) {
      this.#clock = clock;
      this.#lasts = this.#counted(0);
    }
  }

  /** @internal */
  end(): void {
    this.#lasts = 0;
  }
}

interface Answer {
  body: any;
  clock: Clock; // started before the request was sent
}

interface Patience {
  timeoutMs: number;
  attemptMs?: number; // for one member
  signal?: AbortSignal | undefined;
}

/** Asks a cluster. It connects at the first call, and keeps no process alive. */
export class Client {
  readonly #addresses: string[]; // the first is asked, and goes to the end when it does not answer
  readonly #timeoutMs: number;
  readonly #tls: https.RequestOptions | undefined;
  readonly #agent: http.Agent;
  #cluster = ""; // the one that answered first; others would grant the same lease again

  /** @param addresses of members, as "host:port" */
  constructor(addresses: string[], options: Options = {}) {
    if (addresses.length === 0 || !addresses.every((address) => /^[^/]+:\d+$/.test(address) && URL.canParse(`http://${address}`))) {
      throw new TypeError(`addresses ${JSON.stringify(addresses)}: want one or more, such as ["10.0.0.1:7400"]`);
    }
    this.#addresses = [...addresses];
    this.#timeoutMs = options.timeoutMs ?? 10_000;
    this.#tls = options.tls;
    this.#agent = new (options.tls ? https : http).Agent({ keepAlive: true });
  }

  /** One try: a grant, the same one if owner has it already, or null while another owner holds the name. */
  async acquire(key: string, owner: string, ttlMs: number): Promise<Grant | null> {
    try {
      return await this.#acquire(key, owner, ttlMs, false, { timeoutMs: this.#timeoutMs });
    } catch (error) {
      if (error instanceof RefusedError && error.code === "held") return null;
      throw error;
    }
  }

  /** Makes a grant last for ttlMs from now on. False when it is no longer the live one. */
  async renew(key: string, owner: string, token: number, ttlMs: number): Promise<boolean> {
    try {
      await this.#call("Renew", { name: key, owner, token, ttl: ttlMs }, { timeoutMs: this.#timeoutMs });
      return true;
    } catch (error) {
      if (error instanceof RefusedError && error.code === "lost") return false;
      throw error;
    }
  }

  /** Frees the name. It does nothing when the grant is no longer the live one. */
  async release(key: string, owner: string, token: number): Promise<void> {
    await this.#call("Release", { name: key, owner, token }, { timeoutMs: this.#timeoutMs });
  }

  /**
   * Runs job while this process holds the lease, and returns what job does. The lease is renewed
   * until job has ended, also after its signal, which aborts when options.signal does, when
   * another owner is to have the lease, and when the lease is lost: before anybody else is granted
   * it, by the clock of this process, and with a RefusedError whose code is "lost" and whose detail
   * has the reason. Run rejects with that error then, whatever job does. The signal also aborts
   * when job has ended, for what job has left running.
   */
  async run<T>(name: string, job: (signal: AbortSignal, grant: Grant) => T | Promise<T>, options: RunOptions = {}): Promise<T> {
    const { ttlMs = 15_000, marginMs = 0, wait = true, signal } = options;
    if (!(marginMs >= 0 && marginMs <= ttlMs / 2)) throw new RangeError(`marginMs ${marginMs}: want 0 to half of ttlMs, which is ${ttlMs}`);
    const owner = `${hostname().slice(0, 60)}/${process.pid}/${randomUUID()}`; // never used again, so no late message can meet a later grant
    const grant = await this.#wait(name, owner, ttlMs, marginMs, wait, signal);
    const stop = new AbortController();
    const done = new AbortController();
    const abort = () => stop.abort(signal?.reason);
    signal?.addEventListener("abort", abort, { once: true });
    if (signal?.aborted) abort();

    let lost: RefusedError | undefined;
    const lose = (detail: Detail, message: string) => {
      if (lost || done.signal.aborted) return;
      lost = new RefusedError(message, { ...detail, code: "lost" });
      grant.end();
      stop.abort(lost);
      done.abort();
    };
    const look = () => {
      if (!(grant.remaining() > 0)) lose({ name, owner, token: grant.token, reason: "expired" }, `lease "${name}" is lost: expired`);
    };
    beforeReading(stop.signal, look);
    let timer: NodeJS.Timeout | undefined;
    const watch = () => { // often, because timers stand still in a suspend
      look();
      if (!lost) timer = setTimeout(watch, Math.min(grant.remaining(), ttlMs / 20, 1_000));
    };
    watch();
    const renewing = this.#keep(grant, done.signal, stop).catch((error) => {
      if (error instanceof RefusedError) lose(error.detail, error.message);
    });
    try {
      const result = await job(stop.signal, grant);
      if (types.isGeneratorObject(result)) throw new TypeError("job returned a generator, which would run after the lease is released");
      return result;
    } finally {
      look();
      clearTimeout(timer);
      done.abort();
      stop.abort();
      await renewing;
      signal?.removeEventListener("abort", abort);
      grant.end();
      if (lost) throw lost;
      await this.release(name, owner, grant.token).catch(() => {}); // the name is free after its ttl
    }
  }

  async #wait(name: string, owner: string, ttlMs: number, marginMs: number, wait: boolean, signal?: AbortSignal): Promise<Grant> {
    for (let held = false; ; ) {
      signal?.throwIfAborted();
      try {
        // It gets in line at a member that has just answered. If that member hangs then, the delay is a ttl at most.
        const patience = held ? { timeoutMs: ttlMs, attemptMs: ttlMs, signal } : { timeoutMs: this.#timeoutMs, signal };
        const grant = await this.#acquire(name, owner, ttlMs, held, patience);
        grant.marginMs = marginMs;
        if (grant.remaining() > 0) return grant;
        throw new PerhapsDoneError(`acquire "${name}": the grant was over when it arrived`, {});
      } catch (error) {
        signal?.throwIfAborted();
        if (!wait || !(error instanceof LeaseError)) throw error;
        held = error.code === "held";
        if (error instanceof RefusedError && !held) throw error;
        if (error.detail.faults) await sleep(1_000, undefined, { signal }).catch(() => {}); // a limit or a rule of the cluster, which says so at once
      }
    }
  }

  /** Renews when a third of the grant is used up, or up to a fifth of that sooner, so that holders do not go in step. */
  async #keep(grant: Grant, done: AbortSignal, stop: AbortController): Promise<void> {
    const { name, owner, token, ttlMs } = grant;
    const third = (ttlMs - grant.marginMs) / 3;
    for (;;) {
      const due = grant.remaining() - third * (2 + Math.random() / 5);
      await sleep(Math.max(due, Math.min(ttlMs / 20, 250)), undefined, { signal: done }); // rejects when the job has ended
      const patience = { timeoutMs: grant.remaining(), attemptMs: ttlMs / 5, signal: done };
      try {
        const { body, clock } = await this.#call("Renew", { name, owner, token, ttl: ttlMs }, patience);
        grant.renewed(clock);
        if (body.wantedBy) stop.abort(new Error(`lease "${name}" is to be handed over to "${body.wantedBy}"`));
      } catch (error) {
        if (error instanceof RefusedError && error.code === "lost") throw error; // nothing else ends a lease before its deadline
      }
    }
  }

  async #acquire(name: string, owner: string, ttl: number, wait: boolean, patience: Patience): Promise<Grant> {
    const { body, clock } = await this.#call("Acquire", { name, owner, ttl, wait }, patience);
    if (!Number.isSafeInteger(body.token) || body.token < 1) throw new PerhapsDoneError(`acquire "${name}": an answer without a token`, {});
    return new Grant(name, owner, body.token, body.ttl, clock, body.parked);
  }

  /** Asks one member after the other until one carries the call out or refuses it, or time is up. */
  async #call(verb: string, request: object, { timeoutMs, attemptMs = 5_000, signal }: Patience): Promise<Answer> {
    const clock = new Clock();
    let perhaps = false;
    for (let attempt = 1; ; attempt++) {
      const address = this.#addresses[0]!;
      const left = timeoutMs - clock.elapsed();
      const several = this.#addresses.length > 1 && attemptMs < timeoutMs;
      try {
        return await this.#send(address, verb, request, Math.max(Math.min(attemptMs, several ? left / 2 : left), 1), signal);
      } catch (error) {
        if (!(error instanceof LeaseError) || error instanceof RefusedError || error.detail.faults) throw error;
        perhaps ||= error instanceof PerhapsDoneError;
        if (this.#addresses[0] === address) this.#addresses.push(this.#addresses.shift()!);
        const pause = attempt < this.#addresses.length ? 0 : Math.min(10 * 2 ** attempt, 250) * (0.5 + Math.random() / 2);
        if (signal?.aborted || clock.elapsed() + pause + 10 >= timeoutMs) {
          throw new (perhaps ? PerhapsDoneError : NotDoneError)(`${verb}: ${error.message}`, error.detail);
        }
        await sleep(pause);
      }
    }
  }

  #send(address: string, verb: string, request: object, timeoutMs: number, signal?: AbortSignal): Promise<Answer> {
    const clock = new Clock();
    return new Promise((resolve, reject) => {
      let sent = false;
      const fail = (error: Error) => {
        clearTimeout(timer);
        reject(new (sent ? PerhapsDoneError : NotDoneError)(`${address}: ${error.message || error}`, {}));
      };
      const headers: http.OutgoingHttpHeaders = {
        "Content-Type": "application/json",
        "Connect-Timeout-Ms": Math.ceil(timeoutMs - Math.min(timeoutMs / 8, 100)), // the member answers before this client stops listening
      };
      if (this.#cluster) headers["Raftlease-Cluster"] = this.#cluster;
      const url = `${this.#tls ? "https" : "http"}://${address}/raftlease.v1.LeaseService/${verb}`;
      const call = (this.#tls ? https : http).request(url, { ...this.#tls, method: "POST", agent: this.#agent, headers, signal });
      const timer = setTimeout(() => call.destroy(new Error(`no answer within ${Math.round(timeoutMs)} ms`)), timeoutMs);
      call.on("error", fail);
      call.on("socket", (socket) => {
        if (!socket.connecting) sent = true;
        else socket.once(this.#tls ? "secureConnect" : "connect", () => { sent = true; });
      });
      call.on("response", (response) => {
        const chunks: Buffer[] = [];
        response.on("error", fail);
        response.on("data", (chunk) => chunks.push(chunk));
        response.on("end", () => {
          clearTimeout(timer);
          try {
            const body = parse(response.statusCode!, Buffer.concat(chunks).toString(), address);
            const cluster = String(response.headers["raftlease-cluster"] ?? "");
            this.#cluster ||= cluster;
            if (!cluster || cluster !== this.#cluster) throw new PerhapsDoneError(`${address}: the answer is not from a member of this client's cluster`, {});
            resolve({ body, clock });
          } catch (error) {
            reject(error);
          }
        });
      });
      call.end(JSON.stringify(request));
    });
  }
}

/** Calls look whenever signal is asked whether it has aborted: no timer runs while a job keeps the event loop busy. */
function beforeReading(signal: AbortSignal, look: () => void): void {
  Object.defineProperty(signal, "aborted", {
    get() {
      look();
      return Reflect.get(AbortSignal.prototype, "aborted", signal);
    },
  });
  signal.throwIfAborted = () => {
    if (signal.aborted) throw signal.reason;
  };
}

/** Returns the body of an answer, or throws what it says. */
function parse(status: number, text: string, address: string): any {
  let body: any;
  try {
    body = JSON.parse(text);
  } catch {
    body = undefined; // not of a node, but perhaps of a proxy before it
  }
  if (status === 200 && body) return body;
  const detail: Detail = typeof body?.error?.code === "string" ? body.error : {};
  const message = `${address}: ${body?.message ?? `HTTP status ${status}`}`;
  switch (detail.code) {
    case "unavailable":
    case "closed":
    case "denied":
      throw new NotDoneError(message, detail);
    case "held":
    case "lost":
    case "invalid":
    case "not_found":
      throw new RefusedError(message, detail);
  }
  // A member could not read the request. Anything else may come from a proxy, or from a new owner of the address.
  if (["invalid_argument", "resource_exhausted"].includes(body?.code)) throw new RefusedError(message, { code: "invalid" });
  throw new PerhapsDoneError(message, detail);
}
