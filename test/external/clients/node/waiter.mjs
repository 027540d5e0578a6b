// Usage: waiter.mjs NAME TTL_MS ADDRESSES [TLS_FILE]. Waits for the lease, releases it and exits.
// The variable WAIT_MS limits the wait. The exit code is then 75 if the lease is held, and 69 after another error.
import { Client } from "raftlease";

const [name, ttlMs, addresses, tlsFile] = process.argv.slice(2);
const limit = process.env.WAIT_MS ? { waitMs: Number(process.env.WAIT_MS) } : {};
try {
  await new Client(addresses.split(","), { tlsFile }).run(name, () => {}, { ttlMs: Number(ttlMs), ...limit });
} catch (error) {
  if (!limit.waitMs) throw error;
  console.error(error.message);
  process.exitCode = error.code === "held" ? 75 : 69;
}
