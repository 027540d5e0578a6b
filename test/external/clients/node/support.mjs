// What the tests share. The Go test starts a cluster and passes its addresses in the environment.
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";

export const addresses = process.env.RAFTLEASE_ADDR.split(",");

export const newName = () => `node/${randomUUID().slice(0, 8)}`;

/** Calls the cluster without the client, and returns the body of the response. */
export async function call(verb, request) {
  const response = await fetch(`http://${addresses[0]}/raftlease.v1.LeaseService/${verb}`, { method: "POST", body: JSON.stringify(request) });
  return response.json();
}

export async function waitFor(condition) {
  const end = performance.now() + 60_000;
  while (!(await condition())) {
    if (performance.now() > end) throw new Error(`${condition} stayed false`);
    await sleep(20);
  }
}

/** Returns a logger that collects its lines. */
export function recorder() {
  const lines = [];
  return { lines, warn: (line) => lines.push(line), error: (line) => lines.push(line) };
}

/** Starts a member that grants everything, unless its hook returns another body. It has no data. */
export async function fakeMember(t, { ip = "127.0.0.1", port = 0, hook = () => {} } = {}) {
  const server = createServer(async (incoming, response) => {
    const verb = incoming.url.split("/").at(-1);
    const request = JSON.parse(Buffer.concat(await incoming.toArray()));
    member.calls.push([verb, incoming.headers.host]);
    const body = (await member.hook(verb, request)) || { token: 1, ttl: request.ttl };
    response.writeHead(200, { "Raftlease-Cluster": "c" }).end(JSON.stringify(body));
  });
  await once(server.listen(port, ip), "listening");
  const stop = () => server.close().closeAllConnections();
  const member = { hook, stop, calls: [], port: server.address().port, address: `${ip}:${server.address().port}` };
  t.after(stop);
  return member;
}
