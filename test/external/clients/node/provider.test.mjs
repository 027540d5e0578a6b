// Arguments that callers of a three-method lease provider pass.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "raftlease";
import { addresses, newName } from "./support.mjs";

const client = new Client(addresses);

test("a fractional TTL is rounded up", async () => {
  const name = newName();
  const grant = await client.acquire(name, "me", 100_000 / 3);
  assert.equal(grant.ttlMs, 33_334);
  assert(await client.renew(name, "me", grant.token, 10_000 / 3));
  assert.equal(await client.run(newName(), (_, { ttlMs }) => ttlMs, { ttlMs: 100_000 / 3 }), 33_334);
});

test("token 0 is no grant", async () => {
  const name = newName();
  const { token } = await client.acquire(name, "me", 60_000);
  assert.equal(await client.renew(name, "me", 0, 60_000), false);
  await client.release(name, "me", 0);
  assert(await client.renew(name, "me", token, 60_000));
});
