/**
 * Lets the timers of many leases fire together, because waking the process costs more than what most of them do.
 *
 * Ticks are counted from the start of the process, so different processes do not go in step.
 */

/** Returns the time until the last tick within delayMs, which is less than periodMs shorter. It is negative if that tick has passed. */
export function roundDownToTick(delayMs: number, periodMs: number): number {
  return delayMs - ((performance.now() + delayMs) % periodMs);
}

/** Returns the time until the next tick. It skips one that is imminent, because a timer can fire slightly early. */
export function untilNextTick(periodMs: number): number {
  return roundDownToTick(periodMs * 1.05, periodMs);
}
