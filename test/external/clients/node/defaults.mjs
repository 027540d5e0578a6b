// Usage: defaults.mjs METHOD ADDRESS NAME TTL_MS. Calls a method with no option but the TTL, or without that too if it is 0.
// A job prints what it has got. renew takes the owner and the token as further arguments.
import { Client } from "raftlease";

const [method, address, name, ttl, owner, token] = process.argv.slice(2);
const ttlMs = Number(ttl);
const options = ttlMs ? { ttlMs } : {};
const leases = new Client([address]);
const began = performance.now();

function report(_, grant) {
  console.log(JSON.stringify({ ttl: grant.ttlMs, remaining: grant.remaining(), elapsed: performance.now() - began }));
}

await {
  run: () => leases.run(name, report, options),
  once: () => leases.once(name, new Date("2020-01-01T00:00Z"), report, options),
  renew: () => leases.renew(name, owner, Number(token), ttlMs),
}[method]();
