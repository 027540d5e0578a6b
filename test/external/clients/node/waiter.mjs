// Usage: waiter.mjs NAME TTL_MS ADDRESSES [TLS_FILE]. Waits for the lease, releases it and exits.
import { Client } from "raftlease";

const [name, ttlMs, addresses, tlsFile] = process.argv.slice(2);
await new Client(addresses.split(","), { tlsFile }).run(name, () => {}, { ttlMs: Number(ttlMs) });
