// Usage: behind-proxy.mjs MODE PREFIX COUNT ADDRESS CA_FILE. Makes COUNT calls at once over TLS, on the leases PREFIX0, PREFIX1 and so on.
// In the mode "wait", it waits for each lease. In the mode "block", it renews them by hand while its event loop is blocked in steps.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { setImmediate, setTimeout as sleep } from "node:timers/promises";
import { Client } from "raftlease";

const [mode, prefix, count, address, caFile] = process.argv.slice(2);
const leases = new Client([address], { tls: { ca: readFileSync(caFile) } });
const names = Array.from({ length: Number(count) }, (_, i) => prefix + i);

if (mode === "wait") {
  await Promise.all(names.map((name) => leases.run(name, () => {}, { ttlMs: 600_000 }))); // so long that no request is repeated
} else {
  const ttlMs = 15_000;
  const grants = await Promise.all(names.map((name) => leases.acquire(name, "me", ttlMs)));
  const end = performance.now() + 2 * ttlMs;
  const renewals = grants.map(async ({ name, token }) => {
    while (performance.now() < end) {
      await sleep(ttlMs / 3);
      assert(await leases.renew(name, "me", token, ttlMs), `${name} is lost`);
    }
  });
  while (performance.now() < end) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 4_500);
    await setImmediate();
  }
  await Promise.all(renewals);
}
