// Usage: many.mjs COUNT TTL_MS ADDRESSES TLS_FILE. Competes for COUNT leases, and answers each line of its input with its state.
// A line with a number first blocks the event loop for that many milliseconds.
import { once } from "node:events";
import { createInterface } from "node:readline";
import { Client } from "raftlease";

const [count, ttlMs, addresses, tlsFile] = process.argv.slice(2);
const leases = new Client(addresses.split(","), { tlsFile });
const state = { held: 0, lost: 0 };

async function job(signal) {
  state.held++;
  if (!signal.aborted) await once(signal, "abort");
  state.held--;
}

async function keep(name) {
  for (;;) {
    await leases.run(name, job, { ttlMs: Number(ttlMs), marginMs: 1_000 }).catch((error) => {
      if (error.code !== "lost") throw error;
      state.lost++;
    });
  }
}

const before = process.cpuUsage();
for (let i = 0; i < count; i++) keep(`many/${i}`);
createInterface({ input: process.stdin }).on("line", (line) => {
  if (line) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, Number(line));
  const { user, system } = process.cpuUsage(before);
  console.log(JSON.stringify({ ...state, cpu: (user + system) / 1e6 }));
});
