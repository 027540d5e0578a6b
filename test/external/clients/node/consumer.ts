// A user's program, which the tests compile and bundle. It blocks the event loop, so it needs the renewal thread.
import { Client, RefusedError, type Grant } from "raftlease";

const leases = new Client(process.env.RAFTLEASE_ADDR!.split(","));

function job(signal: AbortSignal, grant: Grant): string {
  for (let step = 0; step < 5 && !signal.aborted; step++) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, grant.ttlMs / 4);
  return "kept";
}

export function misuse(): void {
  // @ts-expect-error The types are not "any".
  void leases.once("name", "tomorrow", job);
}

leases.run(process.argv[2], job, { ttlMs: 6_000 }).then(console.log, (error: unknown) => {
  console.log(error instanceof RefusedError ? error.code : error);
});
