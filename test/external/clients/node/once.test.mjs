// Client.once, and the vectors that it shares with Go and Python.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import cron from "node-cron";
import { Client, RefusedError } from "raftlease";
import { parseMark, parseTime } from "./node_modules/raftlease/dist/mark.js";
import { addresses, call, fakeMember, newName, recorder, waitFor } from "./support.mjs";

const slot = new Date("2020-12-24T18:00Z");
const nextSlot = new Date("2020-12-24T19:00Z");
const logger = recorder();
const client = new Client(addresses, { logger });
const mustNotRun = () => assert.fail("the job has run");

test("the shared vectors", () => {
  const vectors = JSON.parse(readFileSync(process.env.MARKS, "utf8"));
  assert(vectors.length > 10);
  for (const vector of vectors) {
    let { data } = vector;
    if (vector.invalid) assert.throws(() => parseMark(data), { code: "invalid" }, data);
    for (const step of vector.steps ?? []) {
      const [mark, slot, now] = [parseMark(data), parseTime(step.slot), parseTime(step.now)];
      const got = mark.isOpen(slot, now) ? [mark.add(slot).encode(), undefined] : [undefined, mark.whySkipped(slot, now)];
      assert.deepEqual(got, [step.stored, step.skipped], `${vector.case}: ${step.slot}`);
      data = step.stored ?? data;
    }
  }
});

test("node-cron in several workers runs each slot once", async (t) => {
  const name = newName();
  const runs = [];
  const calls = [];
  const tasks = [1, 2, 3, 4].map(() => {
    const leases = new Client(addresses, { logger });
    return cron.schedule("* * * * * *", ({ date }) => {
      calls.push(leases.once(name, date, () => runs.push(date.toISOString())));
    });
  });
  t.after(() => Promise.all(tasks.map((task) => task.destroy())));
  await waitFor(() => runs.length >= 3);
  await Promise.all(tasks.map((task) => task.stop()));
  const results = await Promise.all(calls);
  assert.equal(new Set(runs.map((time) => time.slice(0, 19))).size, runs.length, runs.join());
  assert.equal(results.filter(Boolean).length, runs.length);
  assert(results.length > runs.length);
});

test("the mark is read again under the lease", async (t) => {
  const marks = ["", btoa("raftlease-once/1 2020-12-24T18:00:00Z")];
  const outcomes = [];
  const hook = (verb, request) => {
    if (verb === "Release") outcomes.push(request.outcome);
    return verb === "Get" && { data: marks.shift() };
  };
  const member = await fakeMember(t, { hook });
  assert.equal(await new Client([member.address]).once("x", slot, mustNotRun), false);
  assert.deepEqual(outcomes, [""]);
});

test("the job does not start if the lease ends during the write", async (t) => {
  const { now } = Date;
  const hook = (verb) => {
    if (verb === "Put") t.mock.method(Date, "now", () => now() + 3_600_000);
  };
  const member = await fakeMember(t, { hook });
  const job = t.mock.fn();
  await assert.rejects(new Client([member.address], { logger }).once("x", slot, job), { code: "lost" });
  assert.equal(job.mock.callCount(), 0);
});

test("a failed slot does not run again", async () => {
  const name = newName();
  const error = new RefusedError("of the job", { code: "held" });
  await assert.rejects(client.once(name, slot, () => Promise.reject(error)), error);
  assert.equal(await client.once(name, slot, mustNotRun), false);
});

test("a call does not wait for a running slot", async () => {
  const name = newName();
  assert(await client.once(name, slot, async () => assert.equal(await client.once(name, slot, mustNotRun), false)));
});

test("only the latest slot runs after an overrun", async () => {
  const name = newName();
  const { token } = await client.acquire(name, "overrunning", 60_000);
  const stale = client.once(name, slot, mustNotRun);
  const latest = client.once(name, nextSlot, () => {});
  assert.equal(await stale, false);
  assert.match(logger.lines.at(-1), /skipped a run/);
  await client.release(name, "overrunning", token);
  assert(await latest);
});

test("the wait can be refused or aborted", async () => {
  const name = newName();
  await client.acquire(name, "another", 60_000);
  await assert.rejects(client.once(name, slot, mustNotRun, { wait: false }), { code: "held" });
  await assert.rejects(client.once(name, slot, mustNotRun, { signal: AbortSignal.timeout(100) }), { name: "TimeoutError" });
});

test("other data and a mark far ahead are errors", async () => {
  const name = newName();
  const { token } = await client.acquire(name, "another", 60_000);
  for (const [data, message] of [["row 7", /different lease name/], ["raftlease-once/1 9000-01-01T00:00:00Z", /future slot/]]) {
    await call("Put", { name, owner: "another", token, data: btoa(data) });
    await assert.rejects(client.once(name, slot, mustNotRun), { code: "invalid", message });
  }
});

test("a slot is a valid Date", async () => {
  for (const invalid of [slot.getTime(), slot.toISOString(), new Date(NaN), new Date(8e15), undefined]) {
    await assert.rejects(client.once(newName(), invalid, mustNotRun), /invalid slot/);
  }
});
