// A renewal by hand, which has only half of the TTL.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "raftlease";
import { addresses, call, fakeMember, newName } from "./support.mjs";

test("renew has time for another member if one hangs", async (t) => {
  const name = newName();
  const { token } = await call("Acquire", { name, owner: "me", ttl: 600_000 });
  const silent = await fakeMember(t, { hook: () => new Promise(() => {}) });
  assert(await new Client([silent.address, ...addresses]).renew(name, "me", token, 10_000));
});
