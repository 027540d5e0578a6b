/** Ends the wait for a lease after waitMs, without affecting the job. */
import { inspect } from "node:util";
import type { RunOptions } from "./options.js";

const minAttemptMs = 1_000; // a shorter attempt could fail although its member is only distant or busy
const maxAttemptMs = 5_000;
const maxTimerMs = 2 ** 31 - 1; // a longer timer would fire at once

/** @internal The limit of one call of run or once. */
export class WaitLimit {
  /**
   * @param stop is the caller's signal
   * @param end is a value of performance.now
   * @param retries is false for a call that gives up at the first error
   */
  constructor(readonly stop: AbortSignal | undefined, readonly end: number, readonly retries: boolean) {}

  isOver(): boolean {
    return performance.now() >= this.end;
  }

  /** Returns how long one member may take to respond. If it hangs, a part of a limited wait remains for another. */
  attemptMs(): number {
    const half = (this.end - performance.now()) / 2;
    return Math.min(Math.max(half, minAttemptMs), maxAttemptMs);
  }

  /** Calls wait with a signal that aborts at the limit, and when the caller's signal does. */
  async apply<T>(wait: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const controller = new AbortController();
    const abort = (): void => controller.abort();
    let timer: NodeJS.Timeout | undefined;
    const watch = (): void => { // it reads the clock, because a timer can fire early
      if (this.isOver() || this.stop?.aborted) abort();
      else if (this.end < Infinity) timer = setTimeout(watch, Math.min(this.end - performance.now(), maxTimerMs));
    };
    watch();
    this.stop?.addEventListener("abort", abort);
    try {
      return await wait(controller.signal);
    } finally {
      clearTimeout(timer);
      this.stop?.removeEventListener("abort", abort);
    }
  }
}

/** @internal Returns the limit for these options. A waitMs of 0 or less allows a single attempt. */
export function startWait({ wait = true, waitMs = Infinity, signal }: RunOptions): WaitLimit {
  if (wait && wait !== true) throw new TypeError(`invalid wait ${inspect(wait)}: must be true or false; to limit the wait, set waitMs`);
  if (typeof waitMs !== "number" || Number.isNaN(waitMs)) throw new TypeError(`invalid waitMs ${inspect(waitMs)}: must be a number, such as 2000`);
  const retries = Boolean(wait) && waitMs > 0;
  return new WaitLimit(signal, retries ? performance.now() + waitMs : Infinity, retries);
}
