// Usage: caller.mjs CALL COUNT ADDRESS TLS_FILE. Makes COUNT calls at once for each line of its input, and then prints a line.
import { createInterface } from "node:readline";
import { Client } from "raftlease";

const [call, count, address, tlsFile] = process.argv.slice(2);
const leases = new Client([address], { tlsFile });
const names = Array.from({ length: Number(count) }, (_, i) => `key/${i}`);
const grants = call === "renew" ? await Promise.all(names.map((name) => leases.acquire(name, "owner", 3_600_000))) : [];
let slot = 1_000_000_000_000;
const calls = {
  renew: (name, i) => leases.renew(name, "owner", grants[i].token, 3_600_000),
  run: (name) => leases.run(name, () => true),
  once: (name) => leases.once(name, new Date(slot), () => {}),
};
createInterface({ input: process.stdin }).on("line", async () => {
  slot += 1000;
  if (!(await Promise.all(names.map(calls[call]))).every(Boolean)) throw new Error(`${call} had no effect`);
  console.log();
});
