// Holds the lease "$RECIPE" in a job that never yields to the event loop, so that only the renewal thread can keep it.
// It starts late, because Bun and Deno count the clock of a thread from the start of that thread.
import { writeSync } from "node:fs";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "raftlease";

const ttlMs = 6_000;

function job(signal, grant) {
  while (!signal.aborted) {
    writeSync(1, `work ${grant.token}\n`);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ttlMs / 6);
  }
}

await sleep(ttlMs);
await new Client([process.env.PROXY]).run(process.env.RECIPE, job, { ttlMs }).catch((error) => console.log(`run failed: ${error.code}`));
