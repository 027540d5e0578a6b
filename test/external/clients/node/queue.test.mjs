// A waiting run whose event loop is blocked while a response arrives.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { Client } from "raftlease";
import { recorder } from "./support.mjs";

test("a response that is read after its timeout does not end the wait", async (t) => {
  const ttlMs = 4_000;
  const waiting = [];
  const held = (response) => response.writeHead(409).end(JSON.stringify({ error: { code: "held" } }));
  const server = createServer(async (incoming, response) => {
    const request = JSON.parse(Buffer.concat(await incoming.toArray()));
    if (request.wait) waiting.push(response);
    if (waiting.length === 0) {
      held(response);
    } else if (waiting.length === 2 && request.wait) {
      held(waiting[0]);
      setImmediate(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ttlMs / 2 + 100));
    } else if (waiting.length > 2 || !request.wait) {
      response.writeHead(200, { "Raftlease-Cluster": "c" }).end(JSON.stringify({ token: 1, ttl: ttlMs }));
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const logger = recorder();
  await new Client([`127.0.0.1:${server.address().port}`], { logger }).run("x", () => {}, { ttlMs });
  assert.deepEqual(logger.lines, []);
});
