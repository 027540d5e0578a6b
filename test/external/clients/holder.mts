// What run does when a member or the job misbehaves. Time passes by a step of the wall clock, as in a suspend.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, PerhapsDoneError } from "../../../clients/typescript/index.js";

const ttlMs = 3_600_000;
const patience = { timeout: 30_000 };

let ahead = 0;
const now = Date.now;
Date.now = () => now() + ahead;

/** Starts a member that grants everything. Where hook returns a status and a body, a stranger answers. */
async function member(hook: (verb: string, request: any) => [number, object] | void = () => {}): Promise<string> {
  const server = createServer(async (call, answer) => {
    const request = JSON.parse(Buffer.concat(await call.toArray()).toString());
    const other = hook(call.url!.split("/").at(-1)!, request);
    answer.setHeader("Connection", "close");
    if (other) answer.writeHead(other[0]).end(JSON.stringify(other[1]));
    else answer.writeHead(200, { "Raftlease-Cluster": "c" }).end(JSON.stringify({ token: 1, ttl: request.ttl }));
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Returns a logger that collects its lines. */
function recorder() {
  const lines: string[] = [];
  return { lines, warn: (line: string) => { lines.push(line); }, error: (line: string) => { lines.push(line); } };
}

const logger = recorder();
const client = new Client([await member()], { logger });

test("G4 a job that lets no timer run sees the loss", async () => {
  for (const goesOn of [(s: AbortSignal) => !s.aborted, (s: AbortSignal) => (s.throwIfAborted(), true)]) {
    let worked = false;
    await assert.rejects(client.run("x", (signal) => {
      ahead += ttlMs;
      worked = goesOn(signal);
    }, { ttlMs }), { code: "lost" });
    assert(!worked);
  }
});

test("G4 a margin ends the job earlier", async () => {
  await assert.rejects(client.run("x", () => { ahead += ttlMs * 0.8; }, { ttlMs, marginMs: ttlMs / 4 }), { code: "lost" });
  await assert.rejects(client.run("x", () => {}, { ttlMs, marginMs: -1 }), RangeError);
});

test("G4 what the job leaves running is told before the release", async () => {
  let signal: AbortSignal, told = false;
  const address = await member((verb) => { if (verb === "Release") told = signal.aborted; });
  await new Client([address]).run("x", (s) => { signal = s; }, { ttlMs });
  assert(told);
});

test("G4 a generator, which would run after the release, is refused", async () => {
  await assert.rejects(client.run("x", async function* () {}, { ttlMs }), TypeError);
});

test("G4 the answer of a stranger is neither a renewal nor a refusal", async () => {
  for (const answer of [[200, {}], [404, {}], [429, { error: "slow down" }], [502, { error: { code: 502 } }]] as [number, object][]) {
    let renewed = false;
    const leases = new Client([
      await member((verb) => (verb === "Renew" ? answer : undefined)),
      await member(() => { renewed = true; }),
    ]);
    await leases.acquire("x", "me", ttlMs);
    assert((await leases.renew("x", "me", 1, ttlMs)) && renewed);
  }
});

test("G4 a stranger is not believed in the first call", async () => {
  const leases = new Client([await member(() => [200, {}]), await member(() => [409, { error: { code: "lost" } }])]);
  assert.equal(await leases.renew("x", "me", 1, ttlMs), false);
});

test("a grant that comes late is renewed at once", patience, async (t) => {
  const seen = new EventTarget();
  const address = await member((verb) => {
    if (verb === "Acquire") ahead += ttlMs * 0.8;
    seen.dispatchEvent(new Event(verb));
  });
  await new Client([address]).run("x", () => once(seen, "Renew", { signal: t.signal }), { ttlMs });
});

test("without wait a grant that comes too late is an error", patience, async (t) => {
  const address = await member(() => { ahead += ttlMs; });
  await assert.rejects(new Client([address]).run("x", () => {}, { ttlMs, wait: false, signal: t.signal }), PerhapsDoneError);
});

test("only a member that has answered is given a whole ttl", async () => {
  const waits: boolean[] = [];
  const address = await member((verb, request) => {
    if (verb === "Acquire" && waits.push(request.wait) === 1) return [409, { error: { code: "held" } }];
  });
  await new Client([address]).run("x", () => {}, { ttlMs });
  assert.deepEqual(waits, [false, true]);
});

test("a loss is logged before the job returns, and keeps the job's error", async () => {
  const cause = new Error("of the job");
  await assert.rejects(client.run("logged", (signal) => {
    ahead += ttlMs;
    if (signal.aborted && logger.lines.some((line) => line.includes('lease "logged" is lost'))) throw cause;
  }, { ttlMs }), { code: "lost", cause });
});

test("a denied call is logged", patience, async () => {
  for (const [verb, want] of [["Acquire", "waiting for lease"], ["Renew", "not renewed"], ["Release", "not released"]]) {
    const denials: [number, object][] = [[403, { message: "no rule", error: { code: "denied", faults: [] } }]];
    const logger = recorder();
    const address = await member((called) => {
      if (called === "Acquire") ahead += ttlMs * 0.35;
      if (called === verb) return denials.pop();
    });
    await new Client([address], { logger }).run("x", async () => {
      while (verb === "Renew" && logger.lines.length === 0) await sleep(10);
    }, { ttlMs });
    assert.match(logger.lines.join(), new RegExp(`${want}.*no rule`));
  }
});

test("the release has the outcome", async () => {
  const outcomes: unknown[] = [], stop = new AbortController();
  const leases = new Client([await member((verb, request) => { if (verb === "Release") outcomes.push(request.outcome); })]);
  await leases.run("x", () => {});
  await assert.rejects(leases.run("x", () => { throw new RangeError(); }), RangeError);
  await leases.run("x", () => stop.abort(), { signal: stop.signal });
  await leases.release("x", "me", 1);
  assert.deepEqual(outcomes, ["succeeded", "failed", "interrupted", undefined]);
});

test("white space around an address is ignored", async () => {
  assert(await new Client([` ${await member()}\r\n`, ""]).acquire("x", "me", ttlMs));
});

test("a mistake in the configuration is an error", async () => {
  for (const address of ["http://a:7400", "a:7400,b:7400", "a:74000", "a"]) assert.throws(() => new Client([address]), TypeError);
  assert.throws(() => new Client(["a:7400"], { tlsFile: "/dev/null" }), /raftlease secret --curl/);
  await assert.rejects(new Client([await member()], { tls: { key: "none" } }).run("x", () => {}));
});
