/**
 * Frees the grants that a client has given up but could not release.
 *
 * A new leader restarts the TTL of such a grant, so after an outage its name would stay unused for that long.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Detail } from "./errors.js";

/** The request that releases a grant. */
export interface Release {
  name: string;
  owner: string;
  token: number;
  outcome: string;
}

/** How many grants a client remembers. One that it forgets only stays held until it expires. */
const maxGrants = 10_000;

/** The latest such grant of each name. */
export class UnreleasedGrants {
  readonly #grants = new Map<string, { release: Release; notBefore: number }>();
  /** The owners of the running jobs, except for those that the program has used by hand. */
  readonly #tracked = new Set<string>();

  constructor(private readonly send: (release: Release, signal?: AbortSignal) => Promise<unknown>) {}

  /** Notes that the job of owner starts. */
  track(owner: string): void {
    this.#tracked.add(owner);
  }

  /** Records a tracked grant whose job has ended. Until notBefore, by performance.now, a step that the job has abandoned may be in progress. */
  add(release: Release, notBefore = 0): void {
    if (!this.#tracked.delete(release.owner)) return;
    if (this.#grants.size >= maxGrants) this.#grants.clear();
    this.#grants.set(release.name, { release, notBefore });
  }

  /** Prevents the release of a grant that is released already, or that the program takes back with acquire or renew. */
  forget(name: string, owner: string): void {
    this.#tracked.delete(owner);
    if (this.#grants.get(name)?.release.owner === owner) this.#grants.delete(name);
  }

  /**
   * Releases the grant that has caused the refusal of an acquire, if it is a recorded one, and resolves to whether it did.
   * If it is too early for that, the release follows in the background, so that the caller can join the wait queue.
   */
  async releaseIfBlocking(name: string, refusal: Detail, signal?: AbortSignal): Promise<boolean> {
    const grant = this.#grants.get(name);
    if (!grant || refusal.code !== "held" || refusal.owner !== grant.release.owner) return false;
    const release = async (signal?: AbortSignal): Promise<boolean> => {
      if (this.#grants.get(name) !== grant) return false;
      const released = await this.send(grant.release, signal).then(() => true, () => false);
      if (released) this.forget(name, grant.release.owner);
      return released;
    };
    const early = grant.notBefore - performance.now();
    if (early <= 0) return release(signal);
    void sleep(Math.ceil(early) + 1, undefined, { ref: false }).then(() => release());
    return false;
  }
}
