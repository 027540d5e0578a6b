// Names with several addresses, and a failing resolver.
import assert from "node:assert/strict";
import dns from "node:dns";
import { test } from "node:test";
import { Client } from "raftlease";
import { addresses, fakeMember, newName, recorder, waitFor } from "./support.mjs";

/** Replaces the resolver. Its lookups fail for names without a record, and never end while it is silent. */
function fakeDNS(t, records) {
  const resolver = { records, silent: false };
  const real = dns.lookup;
  t.mock.method(dns, "lookup", (host, options, callback) => {
    const ips = resolver.records[host];
    if (!host.endsWith(".test")) real(host, options, callback);
    else if (!resolver.silent) setImmediate(callback, ips ? null : new Error(`getaddrinfo EAI_AGAIN ${host}`), ips?.map((address) => ({ address })));
  });
  return resolver;
}

async function twoMembers(t) {
  const first = await fakeMember(t);
  return [first, await fakeMember(t, { ip: "127.0.0.2", port: first.port })];
}

test("a member that hangs is passed over", async (t) => {
  const [first, second] = await twoMembers(t);
  fakeDNS(t, { "leases.test": ["127.0.0.1", "127.0.0.2"] });
  first.hook = (verb) => verb !== "Acquire" && new Promise(() => {});
  const host = `leases.test:${first.port}`;
  await new Client([host], { logger: recorder() }).run("x", (signal) => waitFor(() => signal.aborted || second.calls.length > 2), { ttlMs: 3_000 });
  assert.deepEqual(second.calls[0], ["Renew", host]);
  assert.deepEqual(second.calls.at(-1), ["Release", host]);
});

for (const silent of [false, true]) {
  test(`a crash while lookups ${silent ? "hang" : "fail"}`, async (t) => {
    const [first] = await twoMembers(t);
    const resolver = fakeDNS(t, { "a.test": ["127.0.0.1"], "b.test": ["127.0.0.2"] });
    const client = new Client([`a.test:${first.port}`, `b.test:${first.port}`]);
    await client.acquire("x", "me", 60_000);
    Object.assign(resolver, { records: {}, silent });
    const now = performance.now.bind(performance);
    t.mock.method(performance, "now", () => now() + 60_000);
    assert(await client.renew("x", "me", 1, 60_000));
    assert.equal(dns.lookup.mock.callCount(), 4);
    first.stop();
    assert(await client.renew("x", "me", 1, 60_000));
  });
}

test("the renewal thread needs no lookup", async (t) => {
  const [ip, port] = addresses[0].split(":");
  fakeDNS(t, { "leases.test": [ip] }); // the thread does not have this resolver
  await new Client([`leases.test:${port}`]).run(newName(), (signal, grant) => {
    for (let step = 0; step < 5 && !signal.aborted; step++) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, grant.ttlMs / 4);
  }, { ttlMs: 4_000 });
});

test("a changed record is followed", async (t) => {
  const [first] = await twoMembers(t);
  const resolver = fakeDNS(t, { "leases.test": ["127.0.0.1"] });
  const client = new Client([`unknown.test:${first.port}`, `leases.test:${first.port}`]);
  await client.acquire("x", "me", 60_000);
  first.stop();
  resolver.records = { "leases.test": ["127.0.0.2"] };
  assert(await client.renew("x", "me", 1, 60_000));
});

test("a name that never resolves is an error within the timeout", async (t) => {
  const resolver = fakeDNS(t, {});
  const acquire = () => new Client(["unknown.test:7400"], { timeoutMs: 500 }).acquire("x", "me", 60_000);
  await assert.rejects(acquire(), { name: "NotDoneError", message: /unknown.test:7400: getaddrinfo EAI_AGAIN/ });
  resolver.silent = true;
  await assert.rejects(acquire(), { name: "NotDoneError", message: /no response from the name server/ });
});
