/**
 * Keeps a waiting acquire in the leader's queue.
 *
 * The request is repeated before its timeout. The leader gives overlapping requests of one call the same position, and
 * the same grant. A single request without a timeout would keep the position too, but a frozen process would then stay
 * in the queue, and a member that hangs would go unnoticed.
 */
import { LeaseError } from "./errors.js";

/** How long before its timeout a request is repeated, at most. Two requests take up two of a member's slots. */
const overlapMs = 3_000;

/**
 * Calls send repeatedly, and settles as the latest request does, or when an earlier one fails with an error other than "held".
 * send must reject after timeoutMs, and when its signal aborts.
 */
export function stayInQueue<T>(send: (signal: AbortSignal) => Promise<T>, timeoutMs: number, signal?: AbortSignal): Promise<T> {
  const pending = new Set<AbortController>();
  let latest: AbortController;
  let timer: NodeJS.Timeout | undefined;
  const close = (): void => {
    clearTimeout(timer);
    signal?.removeEventListener("abort", close);
    for (const request of pending) request.abort();
  };
  return new Promise<T>((resolve, reject) => {
    const repeat = async (): Promise<void> => {
      const request = (latest = new AbortController());
      pending.add(request);
      timer = setTimeout(repeat, Math.max(timeoutMs / 2, timeoutMs - overlapMs));
      try {
        const answer = await send(request.signal);
        if (request === latest) resolve(answer); // the grant of an earlier request also reaches the latest
      } catch (error) {
        const held = error instanceof LeaseError && error.code === "held";
        if (request === latest || !held) reject(error);
      } finally {
        pending.delete(request);
      }
    };
    void repeat();
    signal?.addEventListener("abort", close);
    if (signal?.aborted) close();
  }).finally(close);
}
