// The TypeScript client over TLS, on both of its paths: HTTP/1.1 for a few calls in flight, and HTTP/2 for many.
// Usage: transport.mjs PEM, where the file has a key and a self-signed certificate for 127.0.0.1.
import assert from "node:assert/strict";
import { once, setMaxListeners } from "node:events";
import { readFileSync } from "node:fs";
import { constants, createSecureServer, type Http2ServerRequest, type Http2ServerResponse, type Http2Session, type SecureServerOptions } from "node:http2";
import * as https from "node:https";
import { connect, createServer, type AddressInfo, type Server, type Socket } from "node:net";
import { describe, test, type TestContext } from "node:test";
import { Client, NotDoneError, PerhapsDoneError } from "../../../clients/typescript/index.js";

const pem = readFileSync(process.argv[2], "utf8");
const tls = { ca: pem };
const ttlMs = 3_600_000;
const many = 40;
const patience = { timeout: 60_000 };

type Handler = (call: Http2ServerRequest, response: Http2ServerResponse) => void;

const grant: Handler = (_, response) => void response.writeHead(200, { "Raftlease-Cluster": "c" }).end(JSON.stringify({ token: 1, ttl: ttlMs }));

/** A member behind a TCP relay. It grants everything until handle is replaced. */
class Member {
  address = "";
  handle = grant;
  calls: Http2ServerRequest[] = [];
  sockets: Socket[] = [];

  static async start(t: TestContext, options: SecureServerOptions & { onlyHTTP1?: boolean } = {}): Promise<Member> {
    const member = new Member();
    const listen = async (server: Server): Promise<number> => {
      await once(server.listen(0, "127.0.0.1").unref(), "listening");
      return (server.address() as AddressInfo).port;
    };
    const own = { key: pem, cert: pem };
    const server: Server = options.onlyHTTP1 ? https.createServer(own) : createSecureServer({ ...own, allowHTTP1: true, ...options });
    const port = await listen(server.on("request", (call, response) => {
      member.calls.push(call);
      call.on("error", () => {}).resume().on("end", () => member.handle(call, response));
    }));
    const relay = createServer({ noDelay: true }, (outer) => {
      const inner = connect({ port, host: "127.0.0.1", noDelay: true });
      member.sockets.push(outer, inner);
      outer.on("error", () => {}).pipe(inner.on("error", () => {})).pipe(outer);
    });
    member.address = `127.0.0.1:${await listen(relay)}`;
    t.after(() => {
      relay.close(); // a late call would otherwise open a connection that keeps the process alive
      member.sockets.forEach((socket) => socket.destroy());
    });
    return member;
  }

  get connections(): number {
    return this.sockets.length / 2;
  }

  /** Makes the open connections carry nothing more, without closing them. */
  silence(): void {
    for (const socket of this.sockets) socket.unpipe().resume();
  }

  /** Closes the client's end of the connection that has carried call. */
  close(call: Http2ServerRequest): void {
    this.sockets[this.sockets.findIndex((socket, i) => i % 2 === 1 && socket.localPort === call.socket.remotePort) - 1]?.destroy();
  }
}

const acquire = (client: Client): Promise<unknown> => client.acquire("x", "me", ttlMs);
const acquireAtOnce = (client: Client, calls: number): Promise<unknown> => Promise.all(Array.from({ length: calls }, () => acquire(client)));

for (const [version, calls] of [["1.1", 1], ["2.0", many]] as const) {
  /** Returns a client that has a connection for this path. Its calls take that path if this many are in flight. */
  const startClient = async (member: Member, options: https.RequestOptions = {}): Promise<Client> => {
    const client = new Client([member.address], { tls: { ...tls, ...options }, timeoutMs: 30_000 });
    await acquire(client); // learns the cluster
    await acquireAtOnce(client, calls);
    return client;
  };

  describe(`HTTP/${version}`, () => {
    test("a request has the password, the host and the cluster", patience, async (t) => {
      const member = await Member.start(t);
      await startClient(member, { auth: "user:word" });
      const { headers } = member.calls.filter((call) => call.httpVersion === version).at(-1)!;
      assert.deepEqual([headers.authorization, headers.host ?? headers[":authority"], headers["raftlease-cluster"]],
        [`Basic ${btoa("user:word")}`, member.address, "c"]);
      assert(Number(headers["connect-timeout-ms"]) > 0);
    });

    test("a response that trickles ends at the timeout", patience, async (t) => {
      const member = await Member.start(t);
      member.handle = (_, response) => {
        const timer = setInterval(() => response.write(" "), 50);
        response.on("close", () => clearInterval(timer)).writeHead(200, { "Raftlease-Cluster": "c" });
      };
      const client = new Client([member.address], { tls, timeoutMs: 1_000 });
      const errors = await Promise.all(Array.from({ length: calls }, () => acquire(client).catch((error) => error)));
      assert(errors.every((error) => error instanceof PerhapsDoneError || error instanceof NotDoneError), errors.join());
    });

    const cut: Handler = (call) => {
      const connection = call.stream?.session ?? call.socket;
      setImmediate(() => connection.destroy()); // Node.js can crash if a server's session is destroyed while it reads a request
    };
    const faults: Record<string, Handler> = {
      "a closed connection": cut,
      "a reset stream": (call, response) => (call.stream ? call.stream.close(constants.NGHTTP2_INTERNAL_ERROR) : cut(call, response)),
      "an endless response": (_, response) => {
        const write = (): void => void response.write(" ".repeat(1 << 16), (error) => error || setImmediate(write));
        response.on("error", () => {}).writeHead(200, { "Raftlease-Cluster": "c" });
        write();
      },
      "a deeply nested response": (_, response) => void response.writeHead(500).end(`{"message":${"[".repeat(100_000)}${"]".repeat(100_000)}}`),
      "a message that is no text": (_, response) => void response.writeHead(500).end('{"message":{"toString":1}}'),
      "half a response": (call, response) => void response.writeHead(200, { "Raftlease-Cluster": "c" }).write('{"token":1', () => cut(call, response)),
    };
    for (const [name, fault] of Object.entries(faults)) {
      test(`G6 the outcome is unknown after ${name}`, patience, async (t) => {
        const member = await Member.start(t);
        const client = await startClient(member);
        const deny: Handler = (_, response) => void response.writeHead(403).end('{"error":{"code":"denied","faults":[]}}');
        member.handle = (call, response) => {
          if (call.httpVersion !== version) return deny(call, response);
          member.handle = deny;
          fault(call, response);
        };
        const errors = await Promise.all(Array.from({ length: calls }, () => acquire(client).catch((error) => error)));
        assert(errors.some((error) => error instanceof PerhapsDoneError), errors.join());
      });
    }

    test("G6 a server that is not trusted gets no request", patience, async (t) => {
      const member = await Member.start(t);
      for (const options of [{}, { ...tls, servername: "other" }]) {
        const client = new Client([member.address], { tls: options, timeoutMs: 300 });
        await Promise.all(Array.from({ length: calls }, () => assert.rejects(acquire(client), NotDoneError)));
      }
      assert.deepEqual(member.calls, []);
    });

    test("new credentials get a new connection", patience, async (t) => {
      const member = await Member.start(t);
      const client = await startClient(member);
      const before = member.connections;
      client.setTLS({ ...tls, cert: pem, key: pem });
      await acquireAtOnce(client, calls);
      assert(member.connections > before);
    });
  });
}

test("a few calls in flight stay on HTTP/1.1", patience, async (t) => {
  const member = await Member.start(t);
  await acquireAtOnce(new Client([member.address], { tls, timeoutMs: 30_000 }), 16);
  assert(member.calls.every((call) => call.httpVersion === "1.1"));
});

// A call needs more turns of the event loop with HTTP/2, which can cost a lease if each turn is blocked for seconds.
test("a few calls return to HTTP/1.1 after a burst", patience, async (t) => {
  const member = await Member.start(t);
  const client = new Client([member.address], { tls, timeoutMs: 30_000 });
  await acquireAtOnce(client, many);
  await acquire(client);
  assert.equal(member.calls.at(-1)!.httpVersion, "1.1");
});

test("many calls share a connection", patience, async (t) => {
  const member = await Member.start(t);
  await acquireAtOnce(new Client([member.address], { tls, timeoutMs: 30_000 }), 300);
  assert(member.connections < 100, `${member.connections} connections`);
});

test("options that the shared connection cannot honor keep HTTP/1.1", patience, async (t) => {
  const member = await Member.start(t);
  for (const options of [{ checkServerIdentity: () => undefined }, { port: member.address.split(":")[1] }, { ALPNProtocols: ["http/1.1"] }]) {
    await acquireAtOnce(new Client([member.address], { tls: { ...tls, ...options }, timeoutMs: 30_000 }), many);
  }
  assert(member.calls.every((call) => call.httpVersion === "1.1"));
});

test("a proxy with only HTTP/1.1 gets many calls, each with the current password", patience, async (t) => {
  const member = await Member.start(t, { onlyHTTP1: true });
  const client = new Client([member.address], { timeoutMs: 30_000 });
  for (const auth of ["user:old", "user:new"]) {
    client.setTLS({ ...tls, auth });
    await acquireAtOnce(client, many);
    assert.equal(member.calls.at(-1)!.headers.authorization, `Basic ${btoa(auth)}`);
  }
});

test("no call queues behind a proxy's limit of streams", patience, async (t) => {
  const member = await Member.start(t, { settings: { maxConcurrentStreams: 8 } });
  const waiting = new Set<() => void>();
  member.handle = (call, response) => {
    const respond = (): void => grant(call, response);
    waiting.add(respond);
    response.on("close", () => waiting.delete(respond));
    if (waiting.size < many) return;
    member.handle = grant;
    waiting.forEach((respond) => respond());
  };
  await acquireAtOnce(new Client([member.address], { tls, timeoutMs: 30_000 }), many);
});

/**
 * Replaces setInterval, and returns a function that lets whole periods pass. With t.mock.timers, a connection of an earlier
 * test would cancel an unrelated timer when it clears its own.
 */
function mockIntervals(t: TestContext): (ms: number) => void {
  const intervals = new Set<{ callback(): void; periodMs: number }>();
  t.mock.method(globalThis, "setInterval", (callback: () => void, periodMs: number) => {
    const interval = { callback, periodMs, unref: (): object => interval };
    intervals.add(interval);
    return interval;
  });
  t.mock.method(globalThis, "clearInterval", intervals.delete.bind(intervals));
  return (ms) => {
    for (const interval of [...intervals]) {
      for (let passed = interval.periodMs; passed <= ms && intervals.has(interval); passed += interval.periodMs) interval.callback();
    }
  };
}

/** Starts many runs, and returns when they all wait at member. */
async function startStandbys(t: TestContext, member: Member): Promise<{ results: Promise<string[]>; warnings: string[] }> {
  const warnings: string[] = [], exit = new AbortController();
  setMaxListeners(0, exit.signal);
  t.after(() => exit.abort());
  const client = new Client([member.address], { tls, timeoutMs: 30_000, logger: { warn: (line) => void warnings.push(line), error() {} } });
  await acquireAtOnce(client, many);
  const allWait = new Promise<void>((resolve) => {
    let waiting = 0;
    member.handle = (call, response) => {
      if (Number(call.headers["connect-timeout-ms"]) < ttlMs / 2) return void response.writeHead(409).end('{"error":{"code":"held"}}');
      if (++waiting === many) resolve();
    };
  });
  const results = Promise.all(Array.from({ length: many }, (_, i) => client.run(`x${i}`, () => "ran", { ttlMs, signal: exit.signal }).catch(String)));
  await allWait;
  assert(member.calls.slice(-many).some((call) => call.httpVersion === "2.0"));
  return { results, warnings };
}

/** Sends GOAWAY on the connection of the waiting calls, and returns its session when the client has read that. */
async function sendGoaway(member: Member, lastStreamID?: number): Promise<Http2Session> {
  const session = member.calls.slice(-many).find((call) => call.httpVersion === "2.0")!.stream.session!;
  session.goaway(constants.NGHTTP2_NO_ERROR, lastStreamID);
  await once(session, "goaway"); // the client's own
  return session;
}

for (const [when, goaway] of [["", false], [" after a GOAWAY", true]] as const) {
  test(`unanswered pings end the wait on a connection that has died silently${when}`, patience, async (t) => {
    const member = await Member.start(t), tick = mockIntervals(t);
    const { results } = await startStandbys(t, member);
    if (goaway) await sendGoaway(member);
    member.silence();
    for (const call of member.calls) if (call.httpVersion === "1.1") member.close(call); // these connections have no pings
    member.handle = grant;
    tick(12_000);
    assert.deepEqual(new Set(await results), new Set(["ran"]));
  });
}

// nginx names the last stream that it has read. A server may also name the highest possible one.
for (const [name, lastStreamID] of [["the last stream", undefined], ["the highest ID", 2 ** 31 - 1]] as const) {
  test(`waiting calls outlast a GOAWAY with ${name}`, patience, async (t) => {
    const member = await Member.start(t), tick = mockIntervals(t);
    const { warnings } = await startStandbys(t, member);
    const session = await sendGoaway(member, lastStreamID), calls = member.calls.length;
    for (let i = 0; i < 30; i++) { // more than the 10 SETTINGS frames that Node.js lets be unacknowledged
      tick(2_000);
      await once(session, "remoteSettings", { signal: t.signal });
    }
    assert.deepEqual([warnings, member.calls.length, session.destroyed], [[], calls, false]);
  });
}
