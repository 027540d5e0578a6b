import { RefusedError } from "./errors.js";

/**
 * Returns the error for a lost lease, with the job's error as its cause.
 *
 * The job's error often refers to lost, because an aborted call gives the signal's reason as its own cause. A logger that
 * follows the causes would then never finish, so each such reference is replaced by a copy of lost. The result is lost itself,
 * which callers can compare with the signal's reason, unless a frozen error prevents that.
 */
export function withCause(lost: RefusedError, cause: unknown): RefusedError {
  const copy = (): RefusedError => Object.assign(new RefusedError(lost.message, lost.detail), { stack: lost.stack });
  let detached = true;
  const reachable = new Set([cause]);
  for (const value of reachable) { // also visits what the loop adds
    if (typeof value !== "object" || value === null) continue;
    for (const key of Array.isArray(value) ? value.keys() : ["cause", "errors"]) {
      const next: unknown = Reflect.get(value, key);
      if (next === lost) detached &&= Reflect.set(value, key, copy());
      else reachable.add(next);
    }
  }
  return detached && Reflect.set(lost, "cause", cause) ? lost : Object.assign(copy(), { cause });
}
