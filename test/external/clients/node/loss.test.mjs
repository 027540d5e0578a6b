// The error of a run whose job fails after the loss of its lease, and the signal of an inner run.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect } from "node:util";
import { Client, RefusedError } from "raftlease";
import { fakeMember, recorder } from "./support.mjs";

/** Runs a job that loses its lease during a timer, and then throws what wrap makes of the timer's error. */
async function lose(t, wrap) {
  const member = await fakeMember(t);
  let reason, thrown;
  const job = async (signal, grant) => {
    const timer = sleep(600_000, null, { signal });
    t.mock.method(grant, "remaining", () => 0);
    assert(signal.aborted);
    reason = signal.reason;
    thrown = await timer.catch(wrap);
    throw thrown;
  };
  const error = await new Client([member.address], { logger: recorder() }).run("x", job, { ttlMs: 600_000 }).catch((error) => error);
  assert(error instanceof RefusedError);
  assert.equal(error.code, "lost");
  assert.equal(error.cause, thrown);
  return { error, reason };
}

for (const [name, wrap] of Object.entries({
  "a timer's error": (error) => error,
  "a wrapped error": (cause) => new Error("step 2", { cause }),
  "an aggregate error": (error) => new AggregateError([error, error.cause]),
  "a string": () => "stopped",
  "a frozen error": Object.freeze,
  "a frozen reason": (error) => new Error("step 2", { cause: Object.freeze(error.cause) }),
})) {
  test(`the causes of a loss have no cycle with ${name}`, async (t) => {
    const { error, reason } = await lose(t, wrap);
    assert.doesNotMatch(inspect(error, { depth: null }), /Circular/);
    if (!name.includes("frozen")) assert.equal(error, reason);
  });
}

test("a job's error may have a cycle of its own", (t) => lose(t, (error) => Object.assign(error, { cause: error })));

test("an inner run sees the loss of the outer lease without a turn of the event loop", async (t) => {
  const client = new Client([(await fakeMember(t)).address], { logger: recorder() });
  let aborted;
  const outer = (signal, grant) => client.run("inner", (innerSignal) => {
    t.mock.method(grant, "remaining", () => 0);
    aborted = innerSignal.aborted;
  }, { ttlMs: 600_000, signal });
  await assert.rejects(client.run("outer", outer, { ttlMs: 600_000 }), { code: "lost" });
  assert(aborted);
});
