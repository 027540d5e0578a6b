// A run that is aborted while its grant is on the way.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "raftlease";
import { call, fakeMember, newName, recorder, waitFor } from "./support.mjs";

test("the grant of an aborted run is ended", async (t) => {
  const name = newName();
  const abort = new AbortController();
  const holder = async () => (await call("Get", { name })).owner;
  let granted = false;
  const member = await fakeMember(t, {
    hook: async (verb, request) => {
      const body = await call(verb, request);
      if (verb === "Acquire") {
        granted = Boolean(await holder());
        abort.abort();
      }
      return body;
    },
  });
  const client = new Client([member.address], { logger: recorder() });
  await assert.rejects(client.run(name, () => assert.fail("the job has run"), { ttlMs: 600_000, signal: abort.signal }), { name: "AbortError" });
  assert(granted);
  await waitFor(async () => !(await holder()));
});
